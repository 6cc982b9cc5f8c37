// @ts-check
import {connect} from './connect.mjs';
import {resume} from './resume.mjs';

export {connect, resume};
export default {connect, resume};
