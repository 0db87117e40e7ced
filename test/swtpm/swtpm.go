// Package swtpm gives tests a TPM 2.0 in software: the program that virtual machines have theirs from.
package swtpm

import (
	"net"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"
)

// Start powers the TPM whose memory is in dir, a new one if that is empty, and returns its socket. cut takes its power, as the end
// of the test does.
func Start(t *testing.T, dir string) (socket string, cut func()) {
	t.Helper()
	socket = filepath.Join(dir, "tpm")
	cmd := exec.Command("swtpm", "socket", "--tpm2", "--tpmstate", "dir="+dir, "--server", "type=unixio,path="+socket, "--flags", "not-need-init,startup-clear")
	var said strings.Builder
	cmd.Stderr = &said
	if err := cmd.Start(); err != nil {
		t.Fatalf("%v; `sudo make deps-test` installs it", err)
	}
	cut = sync.OnceFunc(func() {
		if err := cmd.Process.Kill(); err != nil {
			t.Error(err)
		}
		_ = cmd.Wait() // it was killed
	})
	t.Cleanup(cut)
	for began := time.Now(); ; time.Sleep(10 * time.Millisecond) {
		conn, err := net.Dial("unix", socket)
		if err == nil {
			conn.Close()
			return socket, cut
		}
		if time.Since(began) > time.Minute {
			cut()
			t.Fatal(err, said.String())
		}
	}
}
