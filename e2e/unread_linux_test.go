//go:build e2e

package e2e

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
)

// unread returns nil when some connection to a listening address holds bytes that
// its process has not read, as /proc/net/tcp tells.
func unread(listen string) error {
	sizes, err := unreadSizes(listen)
	if err == nil && len(sizes) == 0 {
		err = errors.New("nothing unread")
	}
	return err
}

// unreadSizes returns how many bytes each such connection holds.
func unreadSizes(listen string) (sizes []int, err error) {
	addr, err := net.ResolveTCPAddr("tcp4", listen)
	if err != nil {
		return nil, err
	}
	text, err := os.ReadFile("/proc/net/tcp")
	if err != nil {
		return nil, err
	}
	local := fmt.Sprintf("%08X:%04X", binary.LittleEndian.Uint32(addr.IP.To4()), addr.Port)
	for line := range strings.Lines(string(text)) {
		// sl local_address rem_address st tx_queue:rx_queue ...; 01 is established.
		f := strings.Fields(line)
		if len(f) <= 4 || f[1] != local || f[3] != "01" {
			continue
		}
		var unsent, size int
		if _, err := fmt.Sscanf(f[4], "%x:%x", &unsent, &size); err != nil {
			return nil, fmt.Errorf("queues %q: %w", f[4], err)
		}
		if size > 0 {
			sizes = append(sizes, size)
		}
	}
	return sizes, nil
}
