// Only the development server has StrictMode mount twice.
const {CERTIFICATE, KEY, BACKEND} = process.env;
export default {server: {https: {cert: CERTIFICATE, key: KEY}, proxy: {'/token': BACKEND}, watch: null, hmr: false}};
