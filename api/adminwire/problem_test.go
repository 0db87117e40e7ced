package adminwire

import "testing"

func TestWithObject(t *testing.T) {
	for id, want := range map[string]Object{
		"peer/h2/away":                    {Kind: KindPeer, Name: "h2"},
		"volumes/h2/full":                 {Kind: KindPeer, Name: "h2"},
		"deployment/shop/web/survival":    {"Deployment", "shop", "web"},
		"horizontalpodautoscaler/shop/up": {"HorizontalPodAutoscaler", "shop", "up"},
		"volume/shop/data/full":           {"PersistentVolumeClaim", "shop", "data"},
		"certificate/shop/tls":            {"Secret", "shop", "tls"},
		"volume/pvc-1":                    {},
		"link/h1/h2":                      {},
		"cluster/quorum":                  {},
		"":                                {},
	} {
		if got := (Problem{ID: id}).WithObject().Object; got != want {
			t.Errorf("%q: %v, want %v", id, got, want)
		}
	}
	pod := Object{"Pod", "shop", "web"}
	if got := (Problem{ID: "peer/h1/port/80", Object: pod}).WithObject().Object; got != pod {
		t.Errorf("the object that was given has become %v", got)
	}
}
