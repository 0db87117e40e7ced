package adopt

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
)

// engine is Docker's API, which Podman serves too. An adoption only sends GET, so it changes nothing.
type engine struct {
	socket string
	client *http.Client
}

func newEngine(socket string) *engine {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", socket)
	}
	return &engine{socket, &http.Client{Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}}
}

// errNotFound is the engine's answer for an object that it does not have.
var errNotFound = errors.New("it does not exist")

// open returns the body of an answer. The path has no version, which means the engine's own.
func (e *engine) open(ctx context.Context, path string, query url.Values) (io.ReadCloser, error) {
	return e.send(ctx, http.MethodGet, path, query, nil)
}

func (e *engine) send(ctx context.Context, method, path string, query url.Values, body []byte) (io.ReadCloser, error) {
	address := url.URL{Scheme: "http", Host: "engine", Path: path, RawQuery: query.Encode()}
	request, err := http.NewRequestWithContext(ctx, method, address.String(), bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	request.Header.Set("Content-Type", "application/json")
	response, err := e.client.Do(request)
	if failed := (*url.Error)(nil); errors.As(err, &failed) {
		err = failed.Err
	}
	if err != nil {
		return nil, fmt.Errorf("ask the engine at %s: %w", e.socket, err)
	}
	if response.StatusCode/100 == 2 {
		return response.Body, nil
	}
	defer response.Body.Close()
	if response.StatusCode == http.StatusNotFound {
		return nil, fmt.Errorf("ask the engine at %s for %s: %w", e.socket, path, errNotFound)
	}
	text, err := io.ReadAll(io.LimitReader(response.Body, 4<<10))
	return nil, errors.Join(err, fmt.Errorf("the engine at %s answered %s for %s: %s",
		e.socket, response.Status, path, bytes.TrimSpace(text)))
}

func (e *engine) get(ctx context.Context, path string, query url.Values, into any) error {
	body, err := e.open(ctx, path, query)
	if err != nil {
		return err
	}
	defer body.Close()
	if err := json.NewDecoder(body).Decode(into); err != nil {
		return fmt.Errorf("read the answer of the engine at %s for %s: %w", e.socket, path, err)
	}
	return nil
}

// The labels that Docker Compose and podman-compose give a container or a volume.
const (
	projectLabel = "com.docker.compose.project"
	serviceLabel = "com.docker.compose.service"
	oneOffLabel  = "com.docker.compose.oneoff"
	numberLabel  = "com.docker.compose.container-number"
	volumeLabel  = "com.docker.compose.volume"
)

type container struct {
	ID      string
	Names   []string
	ImageID string
	State   string
	Labels  map[string]string
	Mounts  []mount
}

// mount has a Name if it is of a volume.
type mount struct{ Name, Destination string }

func (c container) String() string { return strings.TrimPrefix(append(c.Names, c.ID)[0], "/") }

func (c container) number() int {
	n, _ := strconv.Atoi(c.Labels[numberLabel]) // or 0
	return n
}

// stopped: none of its processes exists, and the engine is not about to start any.
func (c container) stopped() bool {
	return slices.Contains([]string{"exited", "created", "dead", "stopped", "configured"}, strings.ToLower(c.State))
}

// containers are all that match a filter, running or not, sorted by name.
func (e *engine) containers(ctx context.Context, filter, value string) (all []container, _ error) {
	filters, err := json.Marshal(map[string][]string{filter: {value}})
	if err != nil {
		return nil, err
	}
	err = e.get(ctx, "/containers/json", url.Values{"all": {"1"}, "filters": {string(filters)}}, &all)
	slices.SortFunc(all, func(a, b container) int { return strings.Compare(a.String(), b.String()) })
	return all, err
}

// mounts are those of a container. Podman's list of containers leaves out the names of volumes.
func (e *engine) mounts(ctx context.Context, id string) ([]mount, error) {
	var details struct{ Mounts []mount }
	err := e.get(ctx, "/containers/"+id+"/json", nil, &details)
	return details.Mounts, err
}

type volume struct {
	Driver, Mountpoint string
	Options            map[string]string
}

func (e *engine) volume(ctx context.Context, name string) (v volume, err error) {
	err = e.get(ctx, "/volumes/"+name, nil, &v)
	return v, err
}

// createVolume returns the directory of a new volume.
func (e *engine) createVolume(ctx context.Context, name string, labels map[string]string) (string, error) {
	body, _ := json.Marshal(map[string]any{"Name": name, "Labels": labels}) // strings always encode
	answer, err := e.send(ctx, http.MethodPost, "/volumes/create", nil, body)
	if err != nil {
		return "", err
	}
	answer.Close()
	v, err := e.volume(ctx, name)
	return v.Mountpoint, err
}

func (e *engine) removeVolume(ctx context.Context, name string) error {
	answer, err := e.send(ctx, http.MethodDelete, "/volumes/"+name, nil, nil)
	if err != nil {
		return err
	}
	return answer.Close()
}

type image struct {
	ID          string
	RepoDigests []string
}

func (e *engine) image(ctx context.Context, name string) (i image, err error) {
	err = e.get(ctx, "/images/"+name+"/json", nil, &i)
	i.ID = "sha256:" + strings.TrimPrefix(i.ID, "sha256:")
	return i, err
}
