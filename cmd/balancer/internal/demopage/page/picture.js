// The picture: clients above, the balancer in the middle, comets below. A line is a session, a dot that moves is a
// message that was delivered. It moves only while something does, and not where the system asks for less.
'use strict';

const colors = ['#7cc4ff', '#ffb86b', '#8ee59b', '#d6a2ff', '#ff96aa', '#7fe7dc', '#e4dc7a', '#a9b8ff', '#f5a3e6', '#c3e88d', '#e0b090', '#c5ced8'];

class Picture {
  constructor(canvas) {
    this.canvas = canvas;
    this.pen = canvas.getContext('2d');
    this.comets = [];
    this.answers = true; // the balancer does
    this.clients = new Map(); // by key: {ws, comet, me, name, x, y, port, end}
    this.flights = []; // dots on their way: {from, path, took, begin, size}
    this.still = matchMedia('(prefers-reduced-motion: reduce)');
    this.drawing = false;
    new ResizeObserver(() => this.show(this.comets, [...this.clients.values()], true)).observe(canvas);
  }

  // show takes what there is now. comets: {name, color, state, sessions}; clients: {key, ws, comet, me, name}.
  show(comets, clients, atOnce = this.still.matches) {
    this.comets = comets;
    const width = this.canvas.clientWidth, height = this.canvas.clientHeight;
    this.size = { width, height, hub: height * .5, ground: height - 46 };
    const before = this.clients;
    this.clients = new Map(clients.map((c) => [c.key, Object.assign(before.get(c.key) || { fresh: true }, c)]));
    this.place();
    for (const c of this.clients.values()) {
      if (!c.fresh && !atOnce) continue;
      Object.assign(c, { x: c.to.x, port: c.to.port, end: c.to.end, fresh: false });
    }
    this.wake();
  }

  // place says where everything belongs.
  place() {
    const { width } = this.size, n = Math.max(1, this.comets.length), all = [...this.clients.values()];
    const step = Math.min(110, width * .62 / n);
    this.comets.forEach((comet, i) => {
      comet.x = (i + .5) * width / n;
      comet.port = width / 2 + (i - (n - 1) / 2) * step;
    });
    this.size.hubWidth = Math.max(150, step * n + 24);
    const rows = Math.min(4, Math.max(1, Math.ceil(all.length * 15 / width)));
    const edge = 14, gap = (width - 2 * edge) / Math.ceil(all.length / rows);
    all.forEach((c, i) => {
      const comet = this.comets.find((other) => other.name === c.comet);
      const mates = all.filter((other) => other.comet === c.comet), at = mates.indexOf(c) - (mates.length - 1) / 2;
      const room = (most) => at * Math.min(5, most / mates.length);
      c.y = 20 + (i % rows) * 17;
      c.to = {
        x: edge + (Math.floor(i / rows) + .5 + (i % rows - (rows - 1) / 2) / rows) * gap,
        port: comet ? comet.port + room(step * .7) : width / 2 + room(this.size.hubWidth * .6),
        end: comet ? comet.x + room(34) : null,
      };
      c.color = comet ? comet.color : '#8492b5';
    });
  }

  // fly has a message move: from a client to its comet, to the comets of others, and up to them.
  fly(from, to, size = 2.4) {
    if (this.still.matches || document.hidden) return;
    const sender = this.clients.get(from), begin = performance.now();
    const home = sender && this.comets.find((comet) => comet.name === sender.comet);
    if (home) this.flights.push({ client: sender, down: true, begin, took: 450, size });
    const crossed = new Set();
    for (const key of to) {
      const client = this.clients.get(key), comet = client && this.comets.find((other) => other.name === client.comet);
      if (!comet) continue;
      const other = home && comet !== home;
      if (other && !crossed.has(comet)) {
        crossed.add(comet);
        this.flights.push({ home, comet, begin: begin + 450, took: 300, size });
      }
      // They arrive together; a little apart they are easier to see.
      this.flights.push({ client, begin: begin + (home ? 450 : 0) + (other ? 300 : 0) + Math.random() * 160, took: 550, size });
    }
    this.flights.splice(0, this.flights.length - 1500);
    this.wake();
  }

  wake() {
    if (this.drawing) return;
    this.drawing = true;
    this.last = performance.now();
    requestAnimationFrame((now) => this.frame(now));
  }

  frame(now) {
    // What has to go somewhere else does so within half a second.
    const share = this.still.matches ? 1 : 1 - Math.exp(-(now - this.last) / 110);
    this.last = now;
    let moves = false;
    for (const c of this.clients.values()) {
      for (const part of ['x', 'port', 'end']) {
        if (c.to[part] === null || c[part] === null || Math.abs(c.to[part] - c[part]) < .3) { c[part] = c.to[part]; continue; }
        c[part] += (c.to[part] - c[part]) * share;
        moves = true;
      }
    }
    this.flights = this.flights.filter((f) => now < f.begin + f.took);
    this.draw(now);
    this.drawing = moves || this.flights.length > 0;
    if (this.drawing) requestAnimationFrame((next) => this.frame(next));
  }

  // point is where a line is after a part of its way, from the client (0) to the comet (1).
  point(c, part) {
    const { hub, ground } = this.size;
    const curve = (x1, y1, x2, y2, t) => {
      const bend = (y2 - y1) * .55, u = 1 - t;
      return [x1 * (u * u * u + 3 * u * u * t) + x2 * (3 * u * t * t + t * t * t),
        y1 * u * u * u + 3 * (y1 + bend) * u * u * t + 3 * (y2 - bend) * u * t * t + y2 * t * t * t];
    };
    return part < .5 || c.end === null ? curve(c.x, c.y, c.port, hub, Math.min(1, part * 2)) : curve(c.port, hub, c.end, ground, part * 2 - 1);
  }

  draw(now) {
    const { canvas, pen } = this, { width, height, hub, ground, hubWidth } = this.size, scale = devicePixelRatio || 1;
    if (canvas.width !== Math.round(width * scale) || canvas.height !== Math.round(height * scale)) {
      canvas.width = Math.round(width * scale);
      canvas.height = Math.round(height * scale);
    }
    pen.setTransform(scale, 0, 0, scale, 0, 0);
    pen.clearRect(0, 0, width, height);
    // The comets speak with each other.
    const up = this.comets.filter((comet) => comet.state !== 'down');
    if (up.length > 1) {
      pen.strokeStyle = '#ffffff22';
      pen.lineWidth = 2;
      pen.beginPath();
      pen.moveTo(Math.min(...up.map((c) => c.x)), ground);
      pen.lineTo(Math.max(...up.map((c) => c.x)), ground);
      pen.stroke();
    }
    const all = [...this.clients.values()];
    for (const c of all) this.line(c, hub, ground);
    pen.fillStyle = '#ffe08a';
    for (const f of this.flights) {
      if (now < f.begin) continue;
      const t = (now - f.begin) / f.took;
      const [x, y] = f.home ? [f.home.x + (f.comet.x - f.home.x) * t, ground] : this.point(f.client, f.down ? t : 1 - t);
      pen.beginPath();
      pen.arc(x, y, f.size, 0, 7);
      pen.fill();
    }
    // These come last, so that messages pass behind their labels.
    this.box(hub, hubWidth);
    for (const comet of this.comets) this.comet(comet, ground);
    for (const c of all) this.client(c);
  }

  line(c, hub, ground) {
    const { pen } = this, bend = (hub - c.y) * .55, fall = (ground - hub) * .55;
    pen.strokeStyle = c.color;
    pen.globalAlpha = c.me ? 1 : .5;
    pen.lineWidth = c.me ? 3 : 1.4;
    pen.setLineDash(c.end === null ? [3, 4] : []);
    pen.beginPath();
    pen.moveTo(c.x, c.y);
    pen.bezierCurveTo(c.x, c.y + bend, c.port, hub - bend, c.port, hub);
    if (c.end !== null) pen.bezierCurveTo(c.port, hub + fall, c.end, ground - fall, c.end, ground);
    pen.stroke();
    pen.setLineDash([]);
    pen.globalAlpha = 1;
  }

  box(hub, width) {
    const { pen, answers } = this, left = this.size.width / 2 - width / 2;
    pen.fillStyle = answers ? '#1a2346' : '#141a33';
    pen.strokeStyle = answers ? '#5a6ba8' : '#ff8f8f';
    pen.lineWidth = 1.5;
    pen.setLineDash(answers ? [] : [4, 4]);
    pen.beginPath();
    pen.roundRect(left, hub - 16, width, 32, 16);
    pen.fill();
    pen.stroke();
    pen.setLineDash([]);
    this.text('balancer', this.size.width / 2, hub + .5, '600 13px', answers ? '#dfe8ff' : '#ff9c9c');
  }

  comet(comet, y) {
    const { pen, answers } = this, down = comet.state === 'down', room = this.size.width / this.comets.length * .46;
    const size = Math.min(28, room, 13 + 2 * Math.sqrt(comet.sessions));
    pen.beginPath();
    pen.arc(comet.x, y, down ? Math.min(14, room) : size, 0, 7);
    pen.fillStyle = '#141a33';
    pen.fill(); // nothing shows through a dimmed comet
    if (!down) pen.fillStyle = comet.color;
    pen.shadowColor = comet.color;
    pen.shadowBlur = down ? 0 : 18;
    pen.globalAlpha = comet.drains || !answers ? .55 : 1;
    pen.fill();
    pen.shadowBlur = 0;
    pen.globalAlpha = 1;
    if (down) {
      pen.setLineDash([4, 4]);
      pen.strokeStyle = '#ff8f8f';
      pen.lineWidth = 2;
      pen.stroke();
      pen.setLineDash([]);
    }
    this.text(down ? '✕' : answers ? String(comet.sessions) : '?', comet.x, y + .5, room < 17 ? '700 11px' : '700 13px', down ? '#ff8f8f' : '#0b1022');
  }

  client(c) {
    const { pen } = this, size = c.me ? 7 : c.name ? 5.5 : 3.8;
    pen.beginPath();
    pen.arc(c.x, c.y, size, 0, 7);
    pen.fillStyle = c.ws ? c.color : '#141b38';
    pen.fill();
    pen.strokeStyle = c.color;
    pen.lineWidth = 1.8;
    pen.stroke();
    if (c.me) {
      pen.beginPath();
      pen.arc(c.x, c.y, 11, 0, 7);
      pen.strokeStyle = '#fff';
      pen.lineWidth = 1.5;
      pen.stroke();
    }
    // Where there is room, people read who is who.
    const letters = Math.floor((this.size.width / this.clients.size - 34) / 7.5);
    if (c.name && letters > 7) this.text(short(c.name, letters), c.x + 17, c.y + .5, '12px', '#c6d0ea', 'left');
  }

  text(what, x, y, font, color, align = 'center') {
    const { pen } = this;
    pen.font = `${font} system-ui, sans-serif`;
    pen.textAlign = align;
    pen.textBaseline = 'middle';
    pen.fillStyle = color;
    pen.fillText(what, x, y);
  }
}
