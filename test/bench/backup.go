package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/rundigitalplatform/rookery/test/lab"
)

// savedPod has a replicated volume of so many MB.
const savedPod = `
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: saved}
spec: {storageClassName: replicated, accessModes: [ReadWriteOnce], resources: {requests: {storage: %dM}}}
---
apiVersion: v1
kind: Pod
metadata: {name: saved}
spec:
  terminationGracePeriodSeconds: 0
  containers:
  - {name: c, image: "localhost/busybox:1", command: [sleep, "1000000"], volumeMounts: [{name: data, mountPath: /data}]}
  volumes: [{name: data, persistentVolumeClaim: {claimName: saved}}]
`

// Of each GB, one half is in a file of its own, and the other in 1,000 small ones. Of the 10 MB that change, one half
// is overwritten in five places of a large file, and the other is new files. Nothing can be compressed.
const (
	fillSaved = `cd /data; for i in $(seq %d); do mkdir $i; head -c 500000000 /dev/urandom >$i/large
for j in $(seq 1000); do head -c 500000 /dev/urandom >$i/$j; done; done`
	changeSaved = `cd /data/1; for i in 1 2 3 4 5; do head -c 1000000 /dev/urandom >new-$i
dd if=/dev/urandom of=large bs=1000 count=1000 seek=$((i*90000)) conv=notrunc; done`
)

// measureBackup saves a volume with restic, changes 10 MB of it, and saves it again. What is sent is what the files of
// both backups' places have grown by.
func measureBackup(ctx context.Context, b *bench) (all []figure, err error) {
	dir, err := os.MkdirTemp("", "rookery-backups-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	password, manifest, repository := dir+"/password", dir+"/pod.yaml", dir+"/restic"
	if err := errors.Join(os.WriteFile(password, []byte("correct horse\n"), 0o600), os.Mkdir(repository, 0o700),
		os.WriteFile(manifest, fmt.Appendf(nil, savedPod, b.backupGB*1100+200), 0o600)); err != nil {
		return nil, err
	}
	flags := []string{"--backup-restic", repository, "--backup-restic-password-file", password}
	err = b.inLab(ctx, lab.Options{Peers: 1, Flags: flags}, func(l *lab.Lab) error {
		for _, line := range []string{"apply -f " + manifest, "wait --for=condition=Ready pod/saved --timeout=3m"} {
			if _, err := l.Run(ctx, "h1", strings.Fields("rookery "+line)...); err != nil {
				return err
			}
		}
		first, firstTime, err := changeAndSave(ctx, l, dir, fmt.Sprintf(fillSaved, b.backupGB))
		if err != nil {
			return err
		}
		both, secondTime, err := changeAndSave(ctx, l, dir, changeSaved)
		all = []figure{
			{name: "backup/second-sent", value: both - first, unit: "MB", budget: 50,
				yardstick: fmt.Sprintf("the first: %.0f", first)},
			{name: "backup/second-time", value: secondTime.Seconds(), unit: "s",
				yardstick: fmt.Sprintf("the first: %.0f", firstTime.Seconds())},
		}
		return err
	})
	return all, err
}

// changeAndSave runs a script in the pod and makes a backup. It returns the MB that are in dir then.
func changeAndSave(ctx context.Context, l *lab.Lab, dir, script string) (mb float64, took time.Duration, err error) {
	if _, err := l.Run(ctx, "h1", "rookery", "exec", "saved", "--", "sh", "-ec", script); err != nil {
		return 0, 0, err
	}
	began := time.Now()
	if _, err := l.Run(ctx, "h1", "rookery", "backup", "save", dir, "--restic", "--key-file", dir+"/password"); err != nil {
		return 0, 0, err
	}
	took = time.Since(began)
	err = filepath.Walk(dir, func(_ string, info fs.FileInfo, err error) error {
		if err == nil && !info.IsDir() {
			mb += float64(info.Size()) / 1e6
		}
		return err
	})
	return mb, took, err
}
