import type {connect, resume} from './halley.js';

export * from './halley.js';

declare const Halley: {connect: typeof connect; resume: typeof resume};
export default Halley;
