package natslog

import (
	"bufio"
	"fmt"
	"net"
	"strings"
	"testing"
)

// natsOfVersion is a server that announces a version, and then only answers pings.
type natsOfVersion string

func (version natsOfVersion) InProcessConn() (net.Conn, error) {
	client, server := net.Pipe()
	go func() {
		defer server.Close()
		fmt.Fprintf(server, `INFO {"version":%q,"headers":true,"max_payload":1024}`+"\r\n", string(version))
		for lines := bufio.NewScanner(server); lines.Scan(); {
			if lines.Text() == "PING" {
				fmt.Fprint(server, "PONG\r\n")
			}
		}
	}()
	return client, nil
}

func TestOldNATSIsRefused(t *testing.T) {
	t.Parallel()
	for version, wantRefused := range map[natsOfVersion]bool{
		"2.10.29": true, "2.11.0": true, "2.11.7": true, "2.11.7-RC.1": true,
		"2.11.8": false, "2.11.17": false, "2.12.0": false, "3.0.0": false,
	} {
		conn, err := Address{Engine: version}.Dial(t.Context(), 0, func(error) {})
		if err == nil {
			conn.Close()
		}
		isRefused := err != nil && strings.Contains(err.Error(), "too old: durable channels need 2.11.8 or later")
		if isRefused != wantRefused || (err != nil && !isRefused) {
			t.Errorf("%s: got the error %v; want a refusal: %t", version, err, wantRefused)
		}
	}
}
