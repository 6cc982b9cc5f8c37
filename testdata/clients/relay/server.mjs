// @ts-check
// This is the application that README.md describes, on Node's own HTTP server. Application.java is the same as a servlet.
import {createHash} from 'node:crypto';
import {EventEmitter, once} from 'node:events';
import {readFileSync} from 'node:fs';
import http from 'node:http';
import https from 'node:https';
import {createInterface} from 'node:readline';
import {buffer} from 'node:stream/consumers';
import zlib from 'node:zlib';

const [folder, plainPort, tls12Port, tls13Port] = process.argv.slice(2);
const page = readFileSync(`${folder}/page.html`);
const cert = readFileSync(`${folder}/tls.crt`);
const key = readFileSync(`${folder}/tls.key`);

// It emits the ID of each stream that may write its next part.
const turns = new EventEmitter();

/** @type {http.RequestListener} */
async function serve(request, response) {
    const id = String(request.headers['x-exchange']);
    const path = request.url?.split('?')[0];
    console.log(`${id} head ${request.method} ${request.url}`);
    if (path === '/early') {
        response.writeHead(302, {Location: '/login'}).end();
        return;
    }
    console.log(`${id} body ${await describeBody(request)}`);
    response.setHeader('Content-Type', path === '/events' ? 'text/event-stream' : 'text/html');
    const acceptsGzip = request.headers['accept-encoding'] === 'gzip';
    const body = acceptsGzip ? compress(response) : response;
    switch (path) {
        case '/events':
        case '/parts':
            response.setHeader('X-Accel-Buffering', 'no'); // Otherwise nginx collects the parts.
            await stream(id, body);
            break;
        case '/page':
            body.end(page);
            break;
        case '/last':
            response.setHeader('Connection', 'close');
            response.flushHeaders();
            body.end(page);
            break;
        default:
            body.end('ok');
    }
}

/** @param {http.IncomingMessage} request */
async function describeBody(request) {
    try {
        const body = await buffer(request);
        const hash = createHash('sha256').update(body).digest();
        return `${body.length} bytes, hash ${hash.toString('hex', 0, 8)}`;
    } catch {
        return 'cut';
    }
}

/** @param {http.ServerResponse} response */
function compress(response) {
    response.setHeader('Content-Encoding', 'gzip');
    const gzip = zlib.createGzip({flush: zlib.constants.Z_SYNC_FLUSH});
    gzip.pipe(response);
    return gzip;
}

/**
 * @param {string} id
 * @param {import('node:stream').Writable} body
 */
async function stream(id, body) {
    for (let part = 1; part <= 3; part++) {
        body.write(`data: ${part}\n\n`);
        await once(turns, id);
    }
    body.end();
}

http.createServer(serve).listen(Number(plainPort), '127.0.0.1');
https.createServer({cert, key, maxVersion: 'TLSv1.2'}, serve).listen(Number(tls12Port), '127.0.0.1');
https.createServer({cert, key, minVersion: 'TLSv1.3'}, serve).listen(Number(tls13Port), '127.0.0.1');

for await (const id of createInterface({input: process.stdin})) {
    turns.emit(id);
}
process.exit(0);
