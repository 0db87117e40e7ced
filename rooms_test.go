// Package rookery holds no code: the rooms are in the folders. Its test keeps
// the walls between them.
package rookery

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

const module = "github.com/rundigitalplatform/rookery/"

// rooms lists, for each room, which others it may import. What is not listed is
// a wall; the reasons are those of docs/design/rooms.md.
var rooms = map[string][]string{
	"raftstore":  {},                                                    // knows neither Kubernetes, nor who is here, nor how bytes travel
	"spare":      {},                                                    // second copies of small files
	"cluster":    {"raftstore", "spare"},                                // peer records and tokens are keys in the store
	"keyring":    {"raftstore"},                                         // which key Secrets are written with is in the store
	"fence":      {},                                                    // who may run what must not run twice
	"volume":     {"follow"},                                            // lasting data on this machine
	"copies":     {"volume", "follow"},                                  // replicated volumes on several machines
	"runtime":    {},                                                    // a pod on this machine, for whoever wants one
	"follow":     {},                                                    // keeps things equal to the API's objects
	"network":    {"follow", "balance"},                                 // packets; told of pods by pid, of Services by listers
	"dnsserver":  {},                                                    // names, from listers
	"ingress":    {"follow", "balance", "sharing"},                      // requests, from listers
	"apiserver":  {"raftstore", "sharing"},                              // every object is a key in the store
	"node":       {"runtime", "volume", "fence", "follow", "placement"}, // talks to the API as any client, to containers through runtime
	"rollout":    {},                                                    // how a new version gets its connections
	"checkpoint": {"rollout", "volume"},                                 // the data of an application before an update
	"rebalance":  {"placement", "rollout", "volume"},                    // which pods move to even out the nodes
	"drain":      {"placement", "volume"},                               // what leaves a node that is emptied
	"scheduler":  {"volume", "rebalance", "placement"},                  // talks to the API as any client
	"controller": {"drain", "delivery", "checkpoint", "volume", "fence", "rollout", "placement", "rebalance", "sharing"},
	"compose":    {"checkpoint", "placement", "rollout", "volume"}, // a client of the API, never in the daemon
	"delivery":   {"prefetch", "compose", "checkpoint", "rollout"}, // follows Sources, in a program apart from the daemon
	"prefetch":   {"compose", "placement"},                         // images of pods to come; of compose, only the peers' routes
	"backup":     {},                                               // the file that a cluster is saved in
	"placement":  {},                                               // where a pod could run
	"alert":      {},                                               // tells of problems, whatever they are
	"balance":    {},                                               // shares of connections
	"sharing":    {},                                               // who may use what another namespace holds
	"blobstore":  {},                                               // files outside of the cluster
	"console":    {},                                               // files for a browser, which talks to the API as any client
	"configs":    {},                                               // the sample is a user's program
	"machines":   {"configs", "runtime"},                           // other machines, over SSH
	"peer":       {"drain", "prefetch", "alert", "machines", "checkpoint", "raftstore", "cluster", "runtime", "volume", "copies", "fence", "network", "dnsserver", "ingress", "apiserver", "node", "scheduler", "controller", "rollout", "balance", "follow", "backup", "blobstore", "keyring", "console", "placement", "rebalance", "compose", "delivery"},
	"cmd":        {"raftstore", "drain", "alert", "checkpoint", "compose", "delivery", "peer", "rebalance", "volume", "blobstore", "backup", "keyring", "rollout", "fence", "cluster", "runtime", "network", "dnsserver", "ingress", "apiserver", "node", "controller", "machines", "console", "spare", "test"},
	"test":       {"runtime", "volume", "node", "delivery"}, // the lab drives the real binary; bench measures the engine beside it, and pretends machines
}

// annexes lists the packages that may import more than their own room may: rooms, or single packages. They run their
// room on a peer, or are clients of a running cluster.
var annexes = map[string][]string{
	"alert/feed":                 {"follow"},                                                                       // its settings are objects of the API
	"backup/backuptest":          {"cluster", "volume"},                                                            // an identity and volumes to save
	"backup/internal/incomplete": {"keyring"},                                                                      // a backup needs the keys of its Secrets
	"backup/internal/needs":      {"compose"},                                                                      // a project that is down still needs its images
	"backup/internal/space":      {"blobstore"},                                                                    // measures the destination
	"backup/rebuild":             {"cluster", "keyring", "raftstore", "volume", "internal/apiserver/accounts"},     // writes all that a first peer has
	"backup/restore":             {"blobstore", "cluster", "keyring", "raftstore", "rollout", "sharing", "volume"}, // checks each part of a backup
	"backup/save":                {"blobstore", "volume"},                                                          // stores the files of volumes
	"backup/schedule":            {"blobstore", "raftstore"},                                                       // where backups go; the record of how that went
	"backup/take":                {"cluster", "keyring", "raftstore", "volume"},                                    // identity, keys, state and volumes are in a backup
	"delivery/supervise":         {"raftstore"},                                                                    // reads Sources without an informer
	"fence/lease":                {"cluster", "raftstore", "runtime", "volume"},                                    // who leads; which pods need a lease
	"keyring/exchange":           {"cluster"},                                                                      // which peers may have the keys
	"network/routes":             {"cluster", "raftstore"},                                                         // routes follow the peer records and gossip
	"rollout/traffic":            {"balance", "follow"},                                                            // shares of connections, from ReplicaSets
	"volume/freeze":              {"runtime"},                                                                      // pods are frozen for a snapshot
	"volume/transfer":            {"blobstore"},                                                                    // archives are stored elsewhere

	"internal/backup/backups":     {"blobstore", "keyring", "raftstore", "volume", "internal/apiserver/reply"}, // stores and serves the schedule
	"internal/backup/rehearsal":   {"cluster", "keyring", "raftstore", "internal/apiserver/reply"},             // finds the peers of a backup; serves the promotion
	"internal/backup/wholesite":   {"compose", "keyring", "rebalance", "volume"},                               // brings back projects and volumes, and has them spread
	"internal/cluster/siteconfig": {"keyring", "raftstore"},                                                    // stores the site's settings
	"internal/compose/folders":    {"cluster", "follow", "runtime", "internal/apiserver/reply"},                // follows claims; a mount may ask any peer
	"internal/copies/mounts":      {"internal/apiserver/reply"},                                                // serves the files of volumes

	"internal/placement/successor": {"volume"},  // a pod can start only where its volumes are
	"peer/internal/users":          {"sharing"}, // a grant warns of the Ingresses that lose the site's names

	"internal/operation/executor": {"volume"},              // writes its orders
	"internal/operation/runner":   {"raftstore", "volume"}, // stores records, and calls the executor
}

// layers are the folders of internal/ that belong to no room, the lowest first. Every room may import them.
var layers = []string{
	"leaf",      // knows nothing of Rookery
	"wire",      // what programs send each other
	"objects",   // what API objects say
	"host",      // the machine's disks and mounts
	"operation", // work that interrupts a volume
	"dev",       // for tests and checks
}

// leaves are rooms that import no other, and that every room may import.
var leaves = []string{
	"backoff",    // delays between retries
	"duration",   // lengths of time as users write them
	"durable",    // files that survive a power loss
	"podoptions", // what Docker can say of a container, and a PodSpec cannot
	"published",  // ports that answer on every peer
	"window",     // times of the week at which something may begin
	"workloads",  // which workload a pod belongs to
}

// roomOf returns the room or the layer of a path in this module.
func roomOf(path string) string {
	room, _, _ := strings.Cut(strings.TrimPrefix(path, "internal/"), "/")
	return room
}

// mayImport tells whether the package in dir may import the package target. Both are paths in this module.
func mayImport(dir, target string) bool {
	room, to := roomOf(dir), roomOf(target)
	walled := func(used string) bool { return !mayImport(dir, used) }
	switch {
	case strings.HasPrefix(dir+"/", "test/sim/"): // it stands in for cmd, and for the machine
		return to != "cmd"
	case to == "peer" || to == "cmd": // no table opens these
		return room == to || room == "cmd"
	case strings.HasPrefix(target, "internal/") && slices.ContainsFunc(annexes[target], walled):
		return false
	case to == room, slices.Contains(annexes[dir], to), slices.Contains(annexes[dir], target):
		return true
	case slices.Contains(leaves, room):
		return to == "leaf"
	case slices.Contains(layers, to):
		return !slices.Contains(layers, room) || slices.Index(layers, to) < slices.Index(layers, room)
	case target == "test/poll" && strings.HasSuffix(dir, "test"): // a suite for others' tests, such as storetest
		return true
	}
	return slices.Contains(leaves, to) || slices.Contains(rooms[room], to)
}

func TestNoImportRunsUpwards(t *testing.T) {
	for _, refused := range [][2]string{
		{"internal/leaf/tick", "internal/wire/mountwire"},
		{"internal/host/nas", "volume"},
		{"internal/host/nas", "internal/volume/claims"},
		{"internal/volume/claims", "copies"},
		{"internal/compose/folders", "peer/admin"},
		{"ingress", "internal/volume/claims"},
		{"delivery", "internal/compose/folders"},
		{"durable", "internal/objects/folder"},
		{"peer", "cmd/rookery/cli"},
	} {
		if mayImport(refused[0], refused[1]) {
			t.Errorf("%s may import %s", refused[0], refused[1])
		}
	}
}

// each calls f for every Go file of ours that is not a test.
func each(t *testing.T, f func(path string, file *ast.File)) {
	t.Helper()
	err := filepath.WalkDir(".", func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && (strings.HasPrefix(d.Name(), ".") && path != "." || slices.Contains([]string{"bin", "third_party", "node_modules"}, d.Name())):
			return filepath.SkipDir
		case d.IsDir() || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go"):
			return nil
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.ParseComments)
		if err != nil {
			return err
		}
		f(path, file)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

func TestRoomsImportOnlyWhatTheyMay(t *testing.T) {
	each(t, func(path string, file *ast.File) {
		room := roomOf(path)
		layer := strings.HasPrefix(path, "internal/") && slices.Contains(layers, room)
		if _, known := rooms[room]; !known && !layer && !slices.Contains(leaves, room) {
			t.Errorf("%s is in no room; docs/design/rooms.md says what there is", path)
			return
		}
		for _, imp := range file.Imports {
			target, ours := strings.CutPrefix(strings.Trim(imp.Path.Value, `"`), module)
			if ours && !mayImport(filepath.Dir(path), target) {
				t.Errorf("%s imports %s: there is a wall between %s and %s", path, target, room, roomOf(target))
			}
		}
	})
}

func TestEveryRoomIsOnTheMap(t *testing.T) {
	page, err := os.ReadFile("docs/design/rooms.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, room := range slices.Concat(slices.Collect(maps.Keys(rooms)), leaves, layers) {
		if !strings.Contains(string(page), "**"+room+"** |") {
			t.Errorf("the table of rooms in docs/design/rooms.md has no row for %s", room)
		}
	}
}

func TestEveryPackageSaysWhatItDoes(t *testing.T) {
	doc := map[string]bool{}
	each(t, func(path string, file *ast.File) {
		dir := filepath.Dir(path)
		doc[dir] = doc[dir] || (file.Doc != nil && len(file.Doc.Text()) > 40)
	})
	for dir, ok := range doc {
		if !ok {
			t.Errorf("package %s has no doc comment that says what it does", dir)
		}
	}
}

// Composition is written out in peer: no init functions, but where the order of
// initialisation itself is the point.
func TestNothingHappensAtImport(t *testing.T) {
	each(t, func(path string, file *ast.File) {
		switch path {
		case "cmd/rookery/quietqueues/quietqueues.go", "cmd/kubectl/english/english.go", "cmd/internal/headroom/headroom.go":
			return
		}
		for _, d := range file.Decls {
			if f, ok := d.(*ast.FuncDecl); ok && f.Recv == nil && f.Name.Name == "init" {
				t.Errorf("%s has an init function", path)
			}
		}
	})
}

// Package peer only wires: a feature is a type of its own, in or below its room.
func TestPeerHasFewMethods(t *testing.T) {
	methods := 0
	each(t, func(path string, file *ast.File) {
		for _, d := range file.Decls {
			f, ok := d.(*ast.FuncDecl)
			if ok && f.Recv != nil && filepath.Dir(path) == "peer" && types.ExprString(f.Recv.List[0].Type) == "*Peer" {
				methods++
			}
		}
	})
	if methods == 0 || methods >= 30 {
		t.Errorf("peer.Peer has %d methods, want fewer than 30", methods)
	}
}
