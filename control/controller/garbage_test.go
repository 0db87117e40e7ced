package controller

import (
	"errors"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/discovery"
)

type countedDiscovery struct {
	discovery.ServerResourcesInterface
	asked int
	err   error
}

func (d *countedDiscovery) ServerPreferredResources() ([]*metav1.APIResourceList, error) {
	d.asked++
	return make([]*metav1.APIResourceList, d.asked), d.err
}

func TestKindsAreAskedForWhenTheyMayBeOthers(t *testing.T) {
	api := &countedDiscovery{}
	known := &knownKinds{ServerResourcesInterface: api}
	for _, tt := range []struct {
		version string
		err     error
		asked   int // of five times
	}{{"a", nil, 2}, {"a", nil, 0}, {"b", errors.New("busy"), 5}, {"b", nil, 2}, {"", nil, 5}, {"b", nil, 2}} {
		before := api.asked
		known.current, api.err = func() string { return tt.version }, tt.err
		for range 5 {
			if lists, err := known.ServerPreferredResources(); len(lists) != api.asked || !errors.Is(err, tt.err) {
				t.Errorf("%v: answer %d of %d: %v", tt, len(lists), api.asked, err)
			}
		}
		if api.asked-before != tt.asked {
			t.Errorf("%v: asked %d times", tt, api.asked-before)
		}
	}
}
