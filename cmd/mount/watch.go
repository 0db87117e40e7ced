package main

import (
	"errors"
	"io/fs"
	"net"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/rundigitalplatform/rookery/volume/bindmount"
)

const (
	// probeEvery is the pause between two tries to reach a volume while the daemon is away.
	probeEvery = 2 * time.Second
	// comeback is the time that a daemon which serves volumes again has to renew its watches.
	comeback = 3 * time.Second
)

// watch is for a staged volume whose daemon's connection has ended. If the volume answers all the same, another peer has
// it, or a daemon that knows no bind mounts. The folder then has to show its FUSE mount.
func (k *keeper) watch(staged string, ended net.Conn) {
	defer k.watches.CompareAndDelete(staged, ended)
	renewed := func() bool { conn, _ := k.watches.Load(staged); return conn != ended }
	for ; !renewed(); time.Sleep(probeEvery) {
		anchor, err := bindmount.Find(filepath.Dir(staged), filepath.Base(staged))
		if _, unstaged := device(staged); errors.Is(unstaged, fs.ErrNotExist) {
			return // the folder was released
		} else if anchor != nil {
			// A child asks, because a process that waits for its own mount cannot be killed.
			if exec.Command("/proc/self/exe", "probe", staged).Run() != nil {
				continue
			}
			if time.Sleep(comeback); !renewed() {
				err = k.revoker.Hide(anchor)
			}
		}
		if err == nil {
			return
		}
		k.log.Warn("a live folder may show outdated files until the daemon starts", "err", err)
	}
}
