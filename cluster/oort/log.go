package oort

import "go.uber.org/zap"

// Log returns Config.Log, for components.
func (c *Cloud) Log() *zap.Logger { return c.log }
