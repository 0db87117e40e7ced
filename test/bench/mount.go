package main

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"time"

	"github.com/rundigitalplatform/rookery/test/lab"
)

// liveFolder makes $0/site/files a live folder of this peer, whose service and volume are on h2.
const liveFolder = `mkdir -p $0/site/files/{1GB,20000-files}; cd $0/site
cat >compose.yaml <<END
services:
  app:
    image: localhost/busybox:1
    command: sleep infinity
    volumes: [./files:/files]
    deploy: {placement: {constraints: [node.hostname == h2]}}
END
rookery compose up -d; mountpoint files`

// serveFiles fills that volume on its peer, and starts an SSH server on the address $2 that has it at $0/files.
const serveFiles = `cd $0; mkdir m
ln -s $(dirname $0/rookery/volumes/replicated/*/*/files/1GB) files
head -c 1000000000 /dev/urandom >files/1GB/f
for d in files/20000-files/{1..100}; do mkdir $d; head -c 800000 /dev/urandom | split -b 4000 - $d/; done
ssh-keygen -q -t ed25519 -N '' -f key; echo "* $(cat key.pub)" >known
cp /etc/passwd .; mount --bind passwd /etc/passwd; mkdir -p /run/sshd
echo sshd:x:65533:65534::/run/sshd:/bin/false >>passwd
LD_LIBRARY_PATH=$(dirname $1/usr/lib/*/libwrap.so.0) $1/usr/sbin/sshd -f /dev/null -h $0/key -o ListenAddress=$2:2222 \
  -o AuthorizedKeysFile=$0/key.pub -o StrictModes=no -o PasswordAuthentication=no -o PidFile=none \
  -o 'Subsystem sftp internal-sftp'`

// measureMount has h1 read the same files of h2 through a live folder and through sshfs, in turns. Neither has
// them cached: sshfs is mounted anew, and a folder drops a file's pages when it is opened.
func measureMount(ctx context.Context, b *bench) (all []figure, err error) {
	if _, err := exec.LookPath("sshfs"); err != nil {
		return nil, fmt.Errorf("%w: install the package sshfs, and run `make deps-test` for the SSH server", err)
	}
	err = b.inLab(ctx, lab.Options{Peers: 2}, func(l *lab.Lab) error {
		run := func(host, script string) error {
			_, err := l.Run(ctx, host, "bash", "-eo", "pipefail", "-c", script,
				l.HostDir("h2"), filepath.Join(l.Bin, "sshd"), l.Peers()[1].IP)
			return err
		}
		if err := run("h1", liveFolder); err != nil {
			return err
		}
		if err := run("h2", serveFiles); err != nil {
			return err
		}
		if _, err := (composeProject{bench: b, in: l}).awaitCopies(ctx); err != nil {
			return err
		}
		mounts := []string{
			"mount --bind $0/site/files $0/m",
			"sshfs -p 2222 -o IdentityFile=$0/key,UserKnownHostsFile=$0/known $2:$0/files/ $0/m 2>$0/log || ! cat $0/log",
		}
		for _, files := range []string{"1GB", "20000-files"} {
			var took [2][]float64
			for turn := range 6 {
				if err := run("h1", mounts[turn%2]); err != nil {
					return err
				}
				began := time.Now()
				if err := run("h1", "tar c -C $0/m "+files+" | wc -c; umount $0/m"); err != nil {
					return err
				}
				took[turn%2] = append(took[turn%2], time.Since(began).Seconds())
			}
			ours, theirs := slices.Sorted(slices.Values(took[0]))[1], slices.Sorted(slices.Values(took[1]))[1]
			all = append(all, figure{name: "mount/tar-" + files, value: ours, unit: "s", budget: 1.2 * theirs,
				yardstick: fmt.Sprintf("sshfs: %.2f", theirs)})
		}
		return nil
	})
	return all, err
}
