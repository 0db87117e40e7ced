// Package supervise is the daemon's part in following Sources. The leader keeps time, and starts the program
// cmd/delivery for one Source and one run. Every peer serves the directories that Sources name on it, and removes what
// deleted Sources have left on its disk. All decisions about revisions are the program's.
//
// Sources are read from the store, without an informer: a cluster that has none pays for two watches of a prefix.
package supervise

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"strconv"
	"sync"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"

	"github.com/rundigitalplatform/rookery/api/delivery"
	"github.com/rundigitalplatform/rookery/raftstore"
)

// prefix is where the API keeps Sources, as JSON. NAMESPACE/NAME follows.
const prefix = "/registry/customresources/" + delivery.Group + "/sources/"

// Config is what a [Supervisor] needs. All but Suspended is required.
type Config struct {
	Self  string
	Store raftstore.Store
	// API writes the status of a Source whose runs fail.
	API rest.Interface
	// Dir has a directory for each Source, named by its UID.
	Dir string
	// Program returns the path of cmd/delivery. It is asked before each run.
	Program func() (string, error)
	// Kubeconfig issues one for this peer's API. The user is an administrator for so long.
	Kubeconfig func(user string, ttl time.Duration) ([]byte, error)
	// Remote sends a request to another peer.
	Remote func(peer string, r *http.Request) (*http.Response, error)
	// Suspended is the error of every run, so that each Source says why it is not followed. nil: they are followed.
	Suspended error
	Log       *slog.Logger
}

// Supervisor is that of one peer. Its methods may be called concurrently.
type Supervisor struct {
	cfg     Config
	reading sync.Map // names of the Sources whose directories are being read
}

// New has no other effect.
func New(cfg Config) *Supervisor { return &Supervisor{cfg: cfg} }

// stored is a Source, and why a part of it cannot be read.
type stored struct {
	*delivery.Source
	unreadable error
}

func (s stored) String() string { return s.Namespace + "/" + s.Name }

// Sources are all of this peer's state that are not being deleted, without their inventories. It needs no quorum.
func (s *Supervisor) Sources() (all []*delivery.Source, err error) {
	sources, err := s.list()
	for _, source := range sources {
		all = append(all, source.Source)
	}
	return all, err
}

func (s *Supervisor) list() (all []stored, err error) {
	list, err := s.cfg.Store.List(prefix, "", 0, 0)
	if err != nil {
		return nil, fmt.Errorf("list Sources: %w", err)
	}
	for _, kv := range list.KVs {
		source, err := decode(kv)
		if err != nil {
			return nil, err
		}
		if source.DeletionTimestamp == nil {
			all = append(all, source)
		}
	}
	return all, nil
}

// get returns false if there is no such Source.
func (s *Supervisor) get(namespace, name string) (_ stored, found bool, _ error) {
	kv, _ := s.cfg.Store.Get(prefix + namespace + "/" + name)
	if kv == nil {
		return stored{}, false, nil
	}
	source, err := decode(kv)
	return source, err == nil, err
}

// decode reads each part by itself. A peer of an older version admits any spec, which must not stop other Sources.
func decode(kv *raftstore.KV) (stored, error) {
	var parts struct {
		Metadata     metav1.ObjectMeta
		Spec, Status json.RawMessage
	}
	if err := json.Unmarshal(kv.Value, &parts); err != nil {
		return stored{}, fmt.Errorf("read %s: %w", kv.Key, err)
	}
	s := stored{Source: &delivery.Source{ObjectMeta: parts.Metadata}}
	s.ResourceVersion, s.ManagedFields = strconv.FormatInt(kv.ModRevision, 10), nil
	if err := json.Unmarshal(parts.Spec, &s.Spec); err != nil {
		s.unreadable = fmt.Errorf("its spec cannot be read: %w", err)
	}
	if parts.Status != nil {
		if err := json.Unmarshal(parts.Status, &s.Status); err != nil {
			s.unreadable = fmt.Errorf("its status cannot be read: %w", err)
		}
	}
	s.Status.Inventory = nil
	return s, nil
}
