package main

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/rundigitalplatform/rookery/test/lab"
)

// localFolder makes $0/site/files a live folder whose volume is on this peer, and $0/site/plain a directory with the
// same files.
const localFolder = `mkdir -p $0/site/{files,plain/{1GB,20000-files}}; cd $0/site
echo 'x-rookery: {synchronous: false}
services: {app: {image: "localhost/busybox:1", command: sleep infinity, volumes: [./files:/files]}}' >compose.yaml
rookery compose up -d; mountpoint files
head -c 1000000000 /dev/urandom >plain/1GB/f
for d in plain/20000-files/{1..100}; do mkdir $d; head -c 800000 /dev/urandom | split -b 4000 - $d/; done
cp -a plain/. files; sync -f files plain`

// measureFolder reads the same files in a live folder on its volume's peer and in a plain directory, in turns. Both
// have them cached.
func measureFolder(ctx context.Context, b *bench) (all []figure, err error) {
	err = b.inLab(ctx, lab.Options{Peers: 1}, func(l *lab.Lab) error {
		run := func(script string) error {
			_, err := l.Run(ctx, "h1", "bash", "-eo", "pipefail", "-c", script, l.HostDir("h1"))
			return err
		}
		if err := run(localFolder); err != nil {
			return err
		}
		for _, files := range []string{"1GB", "20000-files"} {
			var took [2][]float64
			for turn := range 10 {
				began := time.Now()
				if err := run(fmt.Sprintf("tar c -C $0/site/%s %s | wc -c", []string{"files", "plain"}[turn%2], files)); err != nil {
					return err
				}
				took[turn%2] = append(took[turn%2], time.Since(began).Seconds())
			}
			ours, plain := slices.Sorted(slices.Values(took[0]))[2], slices.Sorted(slices.Values(took[1]))[2]
			all = append(all, figure{name: "folder/tar-" + files, value: ours, unit: "s", budget: 1.5 * plain,
				yardstick: fmt.Sprintf("plain directory: %.2f", plain)})
		}
		return nil
	})
	return all, err
}
