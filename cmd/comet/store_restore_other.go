//go:build !unix

package main

func checkRestoringUser(string) error { return nil }
