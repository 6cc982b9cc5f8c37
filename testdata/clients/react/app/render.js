// Renders a component with useRoom as a framework's server does, and prints the HTML. The process has to end by itself,
// which it would not if the hook had left a client running.
import {createElement} from 'react';
import {renderToString} from 'react-dom/server';
import {runnerImport} from 'vite';

const {module} = await runnerImport('./useRoom.ts');
console.log(renderToString(createElement(() => createElement('p', null, module.useRoom('/rooms/1').status))));
