package apiserver

import (
	"cmp"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apiserver/pkg/authentication/user"

	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/control/apiserver/authentication"
	"github.com/rundigitalplatform/rookery/control/apiserver/signout"
	"github.com/rundigitalplatform/rookery/raftstore"
)

const (
	// devicesPrefix is followed by a device's ID. The key expires with the session. It only lists the session: whether
	// that is valid is for [Server.sessionEnded] to say.
	devicesPrefix = "/rookery/devices/"
	// mostDevices bounds those of one user: signing in must not be a way to fill the store.
	mostDevices = 100
)

// device is a session in the store.
type device struct {
	adminwire.Device
	Session string `json:"session"`
}

// devices returns those whose sessions go on, the newest first, and what deletes those of former passwords.
func (s *Server) devices() (live []device, sweep raftstore.Txn, _ error) {
	list, err := s.cfg.Store.List(devicesPrefix, "", 0, 0)
	if err != nil {
		return nil, nil, fmt.Errorf("list devices: %w", err)
	}
	for _, kv := range list.KVs {
		var d device
		switch err := json.Unmarshal(kv.Value, &d); {
		case err != nil:
			return nil, nil, fmt.Errorf("read %s: %w", kv.Key, err)
		case s.users.Outdated(d.User, d.Session):
			sweep = append(sweep, raftstore.Op{Key: kv.Key, If: raftstore.Any, Kind: raftstore.Delete})
		case !s.sessionEnded(d.User, d.Session) && time.Now().Before(d.Expires): // package signout bounds the ended
			live = append(live, d)
		}
	}
	slices.SortFunc(live, func(a, b device) int { return b.SignedIn.Compare(a.SignedIn) })
	return live, sweep, nil
}

func (s *Server) addDevice(r *http.Request, name, session string, until time.Time) error {
	live, sweep, err := s.devices()
	if err != nil {
		return err
	}
	if own := slices.DeleteFunc(live, func(d device) bool { return d.User != name }); len(own) >= mostDevices {
		return fmt.Errorf("%s has %d devices already: sign some out", name, len(own))
	}
	d := device{Session: session, Device: adminwire.Device{
		ID: strings.ToLower(rand.Text()[:10]), User: name, Browser: browserOf(r.UserAgent()),
		Address: addressOf(r).String(), SignedIn: time.Now().UTC(), Expires: until.UTC(),
	}}
	value, err := json.Marshal(d)
	if err != nil {
		return fmt.Errorf("encode device: %w", err)
	}
	_, err = s.cfg.Store.Txn(r.Context(), append(sweep, raftstore.Op{
		Key: devicesPrefix + d.ID, If: raftstore.Any, Kind: raftstore.Put, Value: value, TTL: max(time.Second, time.Until(until)),
	}))
	return err
}

// answerDevices lists devices or revokes one: the user's own, and for an administrator everybody's.
func (s *Server) answerDevices(r *http.Request, u user.Info) (any, error) {
	live, _, err := s.devices()
	if err != nil {
		return nil, err
	}
	if !s.IsAdmin(r.Context(), u) {
		live = slices.DeleteFunc(live, func(d device) bool { return d.User != u.GetName() })
	}
	switch id, one := strings.CutPrefix(r.URL.Path, adminwire.DevicesPath+"/"); {
	case r.Method == http.MethodGet && !one:
		shown, _ := authentication.SessionOf(u)
		listed := []adminwire.Device{}
		for _, d := range live {
			d.Current = d.Session == shown.ID
			listed = append(listed, d.Device)
		}
		return listed, nil
	case r.Method == http.MethodDelete && one:
		for _, d := range live {
			if d.ID == id {
				return s.revoke(r.Context(), signout.Session{User: d.User, ID: d.Session}, d.Expires)
			}
		}
		return nil, apierrors.NewNotFound(schema.GroupResource{Resource: "device"}, id)
	}
	return nil, apierrors.NewBadRequest("list the devices with GET, or sign one out with DELETE and its ID")
}

// browserOf makes a few words of a User-Agent. Browsers name their ancestors too, so the order matters.
func browserOf(agent string) string {
	first := func(otherwise string, signs ...string) string {
		for _, sign := range signs {
			if text, name, _ := strings.Cut(sign, "="); strings.Contains(agent, text) {
				return cmp.Or(name, text)
			}
		}
		return otherwise
	}
	return first("A program", "Firefox", "FxiOS=Firefox", "Edg=Edge", "Chrome", "CriOS=Chrome", "Safari") + " on " +
		first("an unknown system", "Android", "iPhone", "iPad", "Windows", "Mac", "CrOS=ChromeOS", "Linux")
}
