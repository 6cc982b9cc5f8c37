// Package js holds Halley's client for pages, which is also the npm package @halleycomet/halley.
package js

import _ "embed"

// Script is halley.js, as comets serve it.
//
//go:embed halley.js
var Script string
