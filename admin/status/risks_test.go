package status

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	corelisters "k8s.io/client-go/listers/core/v1"
	"k8s.io/client-go/tools/cache"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/volume"
)

// peersOf reads "NAME:ROLE[:away][:witness]" for each peer.
func peersOf(text string) (all []adminapi.PeerInfo) {
	for word := range strings.FieldsSeq(text) {
		parts := strings.Split(word, ":")
		peer := adminapi.PeerInfo{Name: parts[0], Role: parts[1], State: adminapi.Alive, Witness: strings.Contains(word, ":witness")}
		if strings.Contains(word, ":away") {
			peer.State = adminapi.Dead
		}
		all = append(all, peer)
	}
	return all
}

func TestSurvival(t *testing.T) {
	const three = "a:leader b:voter c:voter"
	web, data := adminwire.ObjectOf("Deployment", "shop/web"), adminwire.ObjectOf("PersistentVolumeClaim", "shop/data")
	for _, c := range []struct {
		peers    string
		problems []adminwire.Problem
		local    []adminapi.Risk
		want     string
		risks    int
	}{
		{peers: three, want: "Everything would survive the loss of any one machine."},
		{peers: "a:leader b:voter w:voter:witness", want: "Everything would survive the loss of any one machine."},
		{peers: three, problems: []adminwire.Problem{{ID: "deployment/shop/survival", Object: web}},
			want: "Everything would survive the loss of any one machine."},
		{peers: "a:leader", want: "This site is one machine: nothing would survive its loss.", risks: 1},
		{peers: "a:leader b:replica", want: "The quorum would not survive the loss of a.", risks: 1},
		{peers: "a:leader b:voter c:voter", local: []adminapi.Risk{{Peer: "removed", Object: data}},
			want: "Everything would survive the loss of any one machine."},
		{peers: "a:leader b:voter c:voter:away", local: []adminapi.Risk{{Peer: "c", Object: data}}, risks: 3,
			want: "While c is away, the quorum would not survive the loss of a or b."},
		{peers: "a:leader b:voter:away w:voter:witness", risks: 1,
			want: "While b is away, only a runs pods: nothing would survive its loss."},
		{peers: three + " d:voter e:voter:away",
			want: "While e is away, all that runs would survive the loss of one more machine."},
		{peers: "a:voter b:voter:away c:voter:away", risks: 1,
			want: "There is no quorum: if a machine is lost now, nothing moves to another one."},
		{peers: three, problems: []adminwire.Problem{{Object: data, LostWith: "b", Pending: true}}, risks: 1,
			want: "1 volume would not survive the loss of b."},
		{peers: "a:leader b:replica", problems: []adminwire.Problem{{Object: web, LostWith: "b"}},
			local: []adminapi.Risk{{Peer: "b", Object: data}, {Peer: "a", Object: adminwire.ObjectOf(data.Kind, "shop/more")}}, risks: 4,
			want: "The quorum, at least 1 application and 2 volumes would not survive the loss of a or b."},
		{peers: three, problems: []adminwire.Problem{{ID: "volumes/b/silent"}}, risks: 1,
			want: "It is not known whether everything would survive the loss of a machine."},
		{peers: three, problems: []adminwire.Problem{{ID: "deployment/shop/web/survival"}}, risks: 1,
			want: "It is not known whether everything would survive the loss of a machine."},
	} {
		s := adminapi.Status{Peers: peersOf(c.peers), Quorum: strings.Contains(c.peers, "leader"), Remarks: c.problems}
		got := Survival(s, c.local)
		if got.Summary != c.want || len(got.Risks) != c.risks || got.Survives != (c.risks == 0) {
			t.Errorf("%s: %+v\nwant %q with %d risks", c.peers, got, c.want, c.risks)
		}
	}
}

func TestTwoPeersPromoteNoCopy(t *testing.T) {
	claim := parse[corev1.PersistentVolumeClaim](`{metadata: {namespace: shop, name: data, uid: u}}`)
	pv, err := volume.Provision(claim, volume.Classes()[0], "b", nil)
	if err != nil {
		t.Fatal(err)
	}
	claim.Spec.VolumeName = pv.Name
	store := cache.NewIndexer(cache.MetaNamespaceKeyFunc, nil)
	if err := store.Add(claim); err != nil {
		t.Fatal(err)
	}
	risks := VolumesOfTwo([]*corev1.PersistentVolume{pv}, corelisters.NewPersistentVolumeClaimLister(store))
	got := Survival(adminapi.Status{Peers: peersOf("a:leader b:replica"), Quorum: true}, risks).Summary
	if want := "The quorum and 1 volume would not survive the loss of a or b."; got != want {
		t.Errorf("%q, want %q", got, want)
	}
}

func TestAddressNote(t *testing.T) {
	two := []adminapi.PeerInfo{{Name: "h1", State: adminapi.Alive}, {Name: "h2", State: adminapi.Alive}}
	at := func(standby ...string) []adminapi.SiteAddress {
		return []adminapi.SiteAddress{{Address: "192.0.2.5", Holder: "h1", Standby: standby}}
	}
	for name, c := range map[string]struct {
		status adminapi.Status
		want   string
	}{
		"one machine":     {adminapi.Status{Peers: two[:1]}, ""},
		"no address":      {adminapi.Status{Peers: two}, "rookery settings set site-address="},
		"only its holder": {adminapi.Status{Peers: two, Addresses: at()}, "192.0.2.5 would not survive the loss of h1"},
		"a standby":       {adminapi.Status{Peers: two, Addresses: at("h2")}, ""},
	} {
		if got := AddressNote(c.status); (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}
