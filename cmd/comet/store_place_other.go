//go:build !unix

package main

func checkDirOwner(string) error { return nil }
