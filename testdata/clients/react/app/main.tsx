// e2e/pages/react_test.go adds useRoom.ts from docs/reference/frameworks.md. Each render is reported as an item of the page's list.
import {type KeyboardEvent, StrictMode, useEffect, useState} from 'react';
import {createRoot} from 'react-dom/client';
import {useRoom} from './useRoom';

function Room() {
    const [room, setRoom] = useState('/rooms/1');
    const {status, messages, users, error, send} = useRoom<number>(room);
    useEffect(() => {
        const item = document.createElement('li');
        const numbers = messages.map((message) => message.data);
        item.append(JSON.stringify({status, numbers, sender: messages.at(-1)?.user, users, error: error?.reason}));
        document.querySelector('ol')?.append(item);
    });
    function obey({key, currentTarget: {value}}: KeyboardEvent<HTMLInputElement>) {
        if (key !== 'Enter') return;
        if (value.startsWith('/')) setRoom(value);
        else send(Number(value));
    }
    return <input aria-label="A room, or a number to send" onKeyDown={obey} />;
}

createRoot(document.getElementById('root') as HTMLElement).render(
    <StrictMode>
        <Room />
    </StrictMode>,
);
