package site

import (
	"context"
	"errors"
	goruntime "runtime"
	"slices"
	"strconv"
	"strings"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/rundigitalplatform/rookery/api/compose/facts"
	"github.com/rundigitalplatform/rookery/runtime"
)

// maxLookups of images run at once: each is a request to Podman.
const maxLookups = 4

// maxAddresses of a question are probed. Each is a broadcast.
const maxAddresses = 256

// answer is a [facts.Peer] while several goroutines fill it.
type answer struct {
	mu sync.Mutex
	facts.Peer
}

// note records the outcome for one key of the question: the failure, or else what found adds.
func (a *answer) note(key string, err error, found func()) {
	a.mu.Lock()
	defer a.mu.Unlock()
	switch {
	case err == nil:
		found()
	case !errors.Is(err, runtime.ErrNotFound) && !errors.Is(err, errAbsent):
		a.Unknown[key] = err.Error()
	}
}

// errAbsent is that the machine has no such path or device.
var errAbsent = errors.New("it does not exist")

// look answers for this machine.
func (s *Server) look(ctx context.Context, q facts.Question) facts.Peer {
	ctx, cancel := context.WithTimeout(ctx, ownTimeout)
	defer cancel()
	a := &answer{Peer: facts.Peer{
		Folders:      true,
		Borrows:      true,
		Architecture: goruntime.GOARCH,
		Paths:        map[string]facts.File{}, Images: map[string]facts.Image{}, Unknown: map[string]string{},
	}}
	var all sync.WaitGroup
	all.Go(func() { s.lookAtImages(ctx, q, a) })
	for _, path := range q.Paths {
		all.Go(func() {
			file, err := s.paths.read(ctx, path)
			a.note(path, err, func() { a.Paths[path] = file })
		})
	}
	if len(q.Addresses) > 0 && s.Answering != nil {
		all.Go(func() {
			found, err := s.Answering(ctx, q.Addresses[:min(len(q.Addresses), maxAddresses)])
			a.note("who has the addresses on its LAN", err, func() { a.Answering = found })
		})
	}
	if len(q.Ports) > 0 {
		machine, err := s.Ports(q.Ports)
		a.note(facts.Ports, err, func() { a.Ports = machine })
	}
	if q.Room && s.Room != nil {
		room, err := s.Room()
		a.note("its free space", err, func() { a.Room = room })
	}
	if q.Disks && s.ProbeDisks != nil {
		a.DiskFault = s.ProbeDisks(ctx)
	}
	if len(q.Devices) > 0 {
		lookAtDevices(q.Devices, cdiDirs(), a)
	}
	all.Wait()
	return a.Peer
}

func lookAtDevices(names, dirs []string, a *answer) {
	have, unread := cdiDevices(dirs)
	for _, name := range names {
		var err error
		if !slices.Contains(have, name) {
			if err = unread; err == nil {
				err = errAbsent
			}
		}
		a.note(name, err, func() { a.Devices = append(a.Devices, name) })
	}
}

func (s *Server) lookAtImages(ctx context.Context, q facts.Question, a *answer) {
	var all errgroup.Group
	all.SetLimit(maxLookups)
	defer all.Wait()
	for _, ref := range q.Images {
		all.Go(func() error {
			image, err := s.image(ctx, ref)
			if image.Private && s.ImageAllowed != nil {
				image.Unlocked, err = s.ImageAllowed(ref, image.ID, pullSecrets(facts.Pull{Logins: q.Logins}))
			}
			a.note(ref, err, func() { a.Images[ref] = image })
			return nil
		})
	}
}

func (s *Server) image(ctx context.Context, ref string) (facts.Image, error) {
	pinned, err := s.Images.PinImage(ctx, ref)
	return facts.Image{
		ID: pinned.ID, Digest: pinned.Digest, Architectures: pinned.Architectures, Architecture: pinned.Architecture,
		Created: pinned.Created, Volumes: pinned.Volumes, Ports: tcpPorts(pinned.Exposed), Private: pinned.Private,
		Index: pinned.Index, Loaded: pinned.Loaded, Variables: variableNames(pinned.Env),
	}, err
}

// variableNames returns the names in an environment, sorted.
func variableNames(env []string) (names []string) {
	for _, variable := range env {
		name, _, _ := strings.Cut(variable, "=")
		names = append(names, name)
	}
	slices.Sort(names)
	return names
}

// tcpPorts are the numbers of the TCP ports among an image's exposed ones, sorted. Of a range it is the first.
func tcpPorts(exposed []string) (ports []int32) {
	for _, text := range exposed {
		numbers, protocol, _ := strings.Cut(text, "/")
		first, _, _ := strings.Cut(numbers, "-")
		if port, err := strconv.ParseUint(first, 10, 16); err == nil && (protocol == "" || protocol == "tcp") {
			ports = append(ports, int32(port))
		}
	}
	slices.Sort(ports)
	return slices.Compact(ports)
}
