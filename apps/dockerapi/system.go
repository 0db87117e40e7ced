package dockerapi

import (
	"cmp"
	"io"
	"net/http"
	"net/netip"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/api/types/system"
	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/api/container"
)

// logDriver is the one that clients know to be readable.
const logDriver = "json-file"

func ping(w http.ResponseWriter, _ *http.Request) error {
	w.Header().Set("Content-Type", "text/plain")
	_, err := io.WriteString(w, "OK")
	return err
}

func version(w http.ResponseWriter, _ *http.Request) error {
	return send(w, system.VersionResponse{
		Platform: system.PlatformInfo{Name: "Rookery"}, Version: dockerVersion, APIVersion: apiVersion,
		MinAPIVersion: minAPIVersion, Os: "linux", Arch: runtime.GOARCH, GoVersion: runtime.Version(),
	})
}

func machineMemory() (int64, error) {
	var machine unix.Sysinfo_t
	err := unix.Sysinfo(&machine)
	return int64(machine.Totalram) * int64(machine.Unit), err
}

func info(v *view, _ *http.Request) (any, error) {
	memory, err := machineMemory()
	i := system.Info{
		ID: idOf(v.own), Name: "rookery", ServerVersion: dockerVersion, OperatingSystem: "Rookery", OSType: "linux",
		Architecture: runtime.GOARCH, NCPU: runtime.NumCPU(), MemTotal: memory, SystemTime: time.Now().UTC().Format(time.RFC3339Nano),
		Containers: len(v.all), Images: len(v.images(nil)), LoggingDriver: logDriver,
	}
	for _, c := range v.all {
		if c.State == container.Running {
			i.ContainersRunning++
		} else if c.Up() {
			i.ContainersPaused++
		}
	}
	i.ContainersStopped, i.Swarm.LocalNodeState = i.Containers-i.ContainersRunning-i.ContainersPaused, "inactive"
	return i, err
}

// networks are those that containers are on.
func (v *view) networks() (all []network.Network) {
	for _, c := range v.all {
		for _, name := range c.networks() {
			if !slices.ContainsFunc(all, func(n network.Network) bool { return n.Name == name }) {
				all = append(all, network.Network{Name: name, ID: idOf(name), Scope: "local", Driver: "bridge", EnableIPv4: true})
			}
		}
	}
	return all
}

func listNetworks(v *view, r *http.Request) (any, error) {
	f, err := filtersOf(r, "id", "name", "driver", "scope")
	found := []network.Summary{}
	for _, n := range v.networks() {
		if f.begins("id", n.ID) && f.named(n.Name) && f.is("driver", n.Driver) && f.is("scope", n.Scope) {
			found = append(found, network.Summary{Network: n})
		}
	}
	return found, err
}

// abbreviates tells whether short is an ID as Docker prints it, or longer.
func abbreviates(short, id string) bool { return len(short) >= 12 && strings.HasPrefix(id, short) }

func inspectNetwork(v *view, r *http.Request) (any, error) {
	all, name := v.networks(), r.PathValue("id")
	i := slices.IndexFunc(all, func(n network.Network) bool { return n.Name == name || abbreviates(name, n.ID) })
	if i < 0 {
		return nil, fail(http.StatusNotFound, "network %s not found", name)
	}
	found := network.Inspect{Network: all[i], Containers: map[string]network.EndpointResource{}}
	for _, c := range v.all {
		if e := c.endpoints[found.Name]; e != nil && c.Up() {
			found.Containers[c.ID] = network.EndpointResource{
				Name: c.Name, EndpointID: e.EndpointID, IPv4Address: netip.PrefixFrom(e.IPAddress, e.IPPrefixLen),
				IPv6Address: netip.PrefixFrom(e.GlobalIPv6Address, e.GlobalIPv6PrefixLen),
			}
		}
	}
	return found, nil
}

// hasImage takes a name, which may be short, or an ID.
func (c *instance) hasImage(name string) bool {
	return abbreviates(name, c.imageID()) || abbreviates("sha256:"+name, c.imageID()) ||
		slices.ContainsFunc([]string{"", "docker.io/", "docker.io/library/", "localhost/"}, func(registry string) bool {
			return c.Image() == registry+name || c.Image() == registry+name+":latest"
		})
}

// images are those that containers have, as far as pods tell of them.
func (v *view) images(f filters) []image {
	all, seen := []image{}, map[string]bool{"": true}
	for _, c := range v.all {
		if id := c.imageID(); !seen[id] && f.match("reference", c.hasImage) && f.isBool("dangling", false) {
			one := image{ID: id, RepoTags: []string{c.Image()}, RepoDigests: []string{}}
			if strings.Contains(c.Status.ImageID, "@") {
				one.RepoDigests = []string{c.Status.ImageID}
			}
			seen[id], all = true, append(all, one)
		}
	}
	return all
}

func listImages(v *view, r *http.Request) (any, error) {
	f, err := filtersOf(r, "reference", "dangling")
	return v.images(f), cmp.Or(err, f.checkBool("dangling"))
}

func inspectImage(v *view, r *http.Request) (any, error) {
	name, ok := strings.CutSuffix(r.PathValue("name"), "/json")
	if !ok {
		return nil, unserved(r)
	}
	found := v.images(filters{"reference": {name}})
	if len(found) == 0 {
		return nil, fail(http.StatusNotFound, "No such image: %s", name)
	}
	return found[0], nil
}
