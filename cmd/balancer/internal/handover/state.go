package handover

import (
	"errors"
	"fmt"
	"os"
)

// sendStatePipe gives the new process one end of a pipe, and Offer.State the other.
func (o *Offer) sendStatePipe(l *lineConn) error {
	r, w, err := os.Pipe()
	if err != nil {
		return err
	}
	defer r.Close()
	o.State(w)
	raw, err := r.SyscallConn() // Fd would make the reads block, and Close could not end them
	if err != nil {
		return err
	}
	var sending error
	err = raw.Control(func(fd uintptr) { sending = l.writeLine(lineState, int(fd)) })
	return errors.Join(err, sending)
}

// OpenState returns the pipe to which the old process writes its state. The caller closes it.
func (p *Predecessor) OpenState() (*os.File, error) {
	if err := p.sendAndExpect(lineState, lineState); err != nil {
		return nil, fmt.Errorf("handover: state: %w", err)
	}
	n := len(p.sockets)
	if len(p.line.files) != n+1 {
		return nil, errors.New("handover: state: no pipe was received")
	}
	pipe := p.line.files[n]
	p.line.files = p.line.files[:n]
	return pipe, nil
}
