//go:build !linux

package upstream

import (
	"errors"
	"net/netip"
)

// SupportsSources says whether this system can dial from [Sources].
const SupportsSources = false

func bindSource(uintptr, netip.Addr) error { return errors.ErrUnsupported }
