package lifecycle

import (
	"slices"
	"strings"
	"testing"
	"time"
)

// withPoints is [pair] with two snapshots of data on h1, which no peer has yet.
func withPoints(copies ...string) *View {
	v := pair("h1")
	for i, name := range []string{"snap-new", "snap-old"} {
		head := Position{Snapshot: []string{"data-a2", "data-a1"}[i]}
		v.Records = append(v.Records, Record{
			Name: name, Made: true, About: About{Frozen: true}, Source: Source{Name: "data"}, Copies: copies, Wanted: 1,
			State: State{History: []Epoch{{Number: 1, Primary: "h1", From: head}}, InSync: copies, Unwatched: true},
		})
		v.Local[name] = Local{Entry: Entry{Head: head, About: About{Frozen: true}}, Snapshots: []string{head.Snapshot}}
	}
	return v
}

func TestAHistoryIsSentFromTheNewestToTheOldest(t *testing.T) {
	v := withPoints("h2")
	clear(v.Memory["data"].Acks)
	for _, want := range []string{"data", "snap-new", "snap-old"} {
		syncs := slices.DeleteFunc(Plan(v), func(a Action) bool { return a.Kind != Sync })
		if a := only(t, syncs, Sync); a.Volumes[0] != want {
			t.Fatalf("it sends %v, not %s", a.Volumes, want)
		}
		v.Memory.Synced(syncs[0], v.Now)
	}
}

func TestSnapshotsDoNotWaitForAVolumeThatIsRefused(t *testing.T) {
	v := withPoints("h2")
	v.Memory["data"].Acks["h2"] = Ack{Failing: v.Now - time.Minute, Failed: v.Now}
	if !slices.ContainsFunc(Plan(v), func(a Action) bool { return a.Kind == Sync && a.Volumes[0] == "snap-new" }) {
		t.Error("no snapshot is sent")
	}
}

func TestSnapshotsGoWhereTheirVolumeIs(t *testing.T) {
	v := withPoints("h2")
	v.Peers["h2"], v.Peers["h4"], v.Room = Peer{Absent: true}, Peer{Alive: true, Ready: true}, map[string]int64{}
	for range 2 {
		for _, a := range Place(v) {
			v.Records[slices.IndexFunc(v.Records, func(r Record) bool { return r.Name == a.Volumes[0] })] = a.Records[0]
		}
	}
	for _, r := range v.Records {
		if r.Copies[0] != "h3" {
			t.Errorf("%s is copied to %v", r.Name, r.Copies)
		}
	}
}

func TestStatusSaysWhatIsTooLarge(t *testing.T) {
	v := pair("")
	delete(v.Peers, "h3")
	v.Records[0].InSync, v.Records[1].InSync, v.Records[0].Cramped = nil, nil, []string{"h2"}
	risks := Risks(v, map[string]Health{"data": {Shortfalls: map[string]Shortfall{"h2": {Needs: 12 << 30, Room: 3 << 30}}}})
	for i, wants := range [][]string{
		{"h2 has no room for its copy (it needs 12GiB more, and 3GiB are left", "on the disk of h2 (9GiB)"},
		{"with data, which is too large for h2", "outdated copy stays", "delete files of data", "once no pod mounts both"},
	} {
		for _, want := range wants {
			if text := risks[i].What + ". " + risks[i].Do; !strings.Contains(text, want) {
				t.Errorf("%s lacks %q: %s", risks[i].Volume, want, text)
			}
		}
	}
}

// However long the large volume is refused, and wherever else it is tried.
func TestALargeVolumeDoesNotCostItsGroupACopy(t *testing.T) {
	v := pair("h2")
	v.Room = map[string]int64{}
	v.Records[0].InSync, v.Records[1].InSync, v.Records[0].Cramped = nil, nil, []string{"h2", "h3"}
	for range 3 {
		v.Now += 2 * surplus
		v.Memory["data"].NoRoom = v.Now
		for _, a := range append(Place(v), Plan(v)...) {
			if a.Kind == Discard || a.Kind == Write && !slices.Contains(a.Records[0].Copies, "h2") {
				t.Fatalf("it plans %+v", a)
			}
		}
	}
}
