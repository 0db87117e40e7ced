// Package notes is a web application with Postgres and Redis as an ordinary Compose project, with images made of this
// machine's Debian packages. test/compose has its machine lose power, and test/bench times its start.
package notes

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"slices"
	"time"

	"github.com/rundigitalplatform/rookery/test/image"
	"github.com/rundigitalplatform/rookery/test/lab"
)

var (
	// File is the project's compose.yaml.
	//go:embed project/compose.yaml
	File string
	//go:embed project/postgres.sh
	postgresScript []byte
	//go:embed project/notes.sh
	notesScript []byte
)

// port is the one that [File] publishes.
const port = "2283"

// Images writes the archives of the project's images into dir, and returns their paths.
func Images(dir string) (archives []string, err error) {
	for i, build := range []func() (image.Spec, error){web, postgres, redis} {
		spec, err := build()
		if err != nil {
			return nil, err
		}
		archive := filepath.Join(dir, fmt.Sprintf("notes-%d.tar", i))
		if err := image.WriteFile(archive, spec); err != nil {
			return nil, err
		}
		archives = append(archives, archive)
	}
	return archives, nil
}

func web() (image.Spec, error) {
	spec, noPostgres := image.Postgres("localhost/notes-web:1")
	client, err := redisProgram("redis-cli", "redis-cli")
	script := image.File{Path: "/www/cgi-bin/notes", Mode: 0o755, Data: notesScript}
	spec.Files = slices.Concat(spec.Files, client, []image.File{script})
	spec.Cmd, spec.StopSignal = []string{"httpd", "-f", "-p", "8080", "-h", "/www"}, ""
	return spec, errors.Join(noPostgres, err)
}

func postgres() (image.Spec, error) {
	const data = "/var/lib/postgresql/data"
	spec, err := image.Postgres("localhost/notes-postgres:1")
	spec.Files = append(spec.Files,
		image.File{Path: "/entrypoint", Mode: 0o755, Data: postgresScript},
		image.File{Path: data, Dir: true, Mode: 0o700, Owner: 999})
	spec.Entrypoint, spec.User, spec.Volumes = []string{"/entrypoint"}, "postgres", []string{data}
	return spec, err
}

func redis() (image.Spec, error) {
	spec, noBusybox := image.Busybox("localhost/notes-redis:1")
	// Debian's redis-server is a link to this program, in a package that would also start a server on this machine.
	server, err := redisProgram("redis-check-rdb", "redis-server")
	spec.Files = slices.Concat(spec.Files, server, []image.File{{Path: "/data", Dir: true, Owner: 998}})
	spec.WorkDir, spec.User, spec.Volumes = "/data", "998:998", []string{"/data"}
	return spec, errors.Join(noBusybox, err)
}

// redisProgram is a program of the package redis-tools, on the image's PATH under another name.
func redisProgram(program, as string) ([]image.File, error) {
	files, err := image.Programs("/usr/bin/" + program)
	if err != nil {
		return nil, fmt.Errorf("%w: run `make deps-test` as root", err)
	}
	return append(files, image.File{Path: "/bin/" + as, Link: "/usr/bin/" + program}), nil
}

// Ask asks the application at a host's address, from the lab's client, and has it store a note first unless that is
// empty. The answer has a line for each note in Postgres, and then their number in Redis.
func Ask(ctx context.Context, l *lab.Lab, host, note string) (string, error) {
	h, err := l.Host(host)
	if err != nil {
		return "", err
	}
	return AskAt(ctx, l, h.IP, note)
}

// AskAt is [Ask] at any address.
func AskAt(ctx context.Context, l *lab.Lab, address, note string) (string, error) {
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, 500*time.Millisecond) // sooner than the kernel would send the SYN again
		defer cancel()
		return l.DialFrom(ctx, lab.Client, network, address)
	}
	client := http.Client{Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}, Timeout: 10 * time.Second}
	url := "http://" + net.JoinHostPort(address, port) + "/cgi-bin/notes?" + note
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return "", err
	}
	response, err := client.Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", response.Status, body)
	}
	return string(body), err
}
