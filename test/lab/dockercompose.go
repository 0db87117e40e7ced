package lab

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
)

// DockerComposeSystem is the [Options.System] that Docker Compose needs: Podman runs health checks by systemd's timers,
// and answers the names of containers by aardvark-dns.
const DockerComposeSystem = "debian13"

// ownStorage writes [Lab.PodmanArgs] of the host in $0 into its configuration: the timers run podman without flags.
const ownStorage = `mkdir -p /etc/containers/containers.conf.d; cd /etc/containers
printf '[storage]\ndriver = "overlay"\ngraphroot = "%s/storage"\nrunroot = "%s/run"\n' "$0" "$0" >storage.conf
printf '[engine]\ntmp_dir = "%s/tmp"\n[network]\nnetwork_config_dir = "%s/networks"\n' "$0" "$0" >containers.conf.d/lab.conf`

// DockerCompose loads image archives into the Podman of a host that boots [DockerComposeSystem], and returns the
// command that runs Docker Compose on its socket.
func (l *Lab) DockerCompose(ctx context.Context, host string, archives ...string) ([]string, error) {
	program := filepath.Join(l.Bin, "docker-compose")
	if _, err := os.Stat(program); err != nil {
		return nil, fmt.Errorf("%w: run `make bin/docker-compose`", err)
	}
	if _, err := l.Run(ctx, host, "test", "-x", "/usr/lib/podman/aardvark-dns"); err != nil {
		return nil, fmt.Errorf("the system has no aardvark-dns: remove bin/systems/%s, and make it again: %w", l.System, err)
	}
	if _, err := l.Run(ctx, host, "sh", "-ec", ownStorage, l.HostDir(host)); err != nil {
		return nil, err
	}
	socket := "unix://" + filepath.Join(l.HostDir(host), "podman.sock")
	for _, archive := range archives {
		if _, err := l.Run(ctx, host, "podman", "--url", socket, "load", "-i", archive); err != nil {
			return nil, err
		}
	}
	return []string{"env", "DOCKER_HOST=" + socket, "DOCKER_BUILDKIT=0", program}, nil
}
