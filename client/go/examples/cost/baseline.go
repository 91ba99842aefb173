//go:build baseline

package main

func publish(_ []string, _ func() []session, wait func()) error {
	wait()
	return nil
}
