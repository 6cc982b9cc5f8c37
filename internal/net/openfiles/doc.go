// Package openfiles tells how many files the process may open, and how near it is to that limit.
//
// The package has no state and starts nothing.
package openfiles
