package lifecycle

import (
	"testing"
	"time"
)

func TestMountsGiveWay(t *testing.T) {
	pod := func(v *View) { v.Pods = append(v.Pods, Pod{Name: "p", Volumes: []string{"a", "b"}, Running: true}) }
	const leaves, ends, stays = "leaves", "ends", "stays"
	for name, c := range map[string]struct {
		change func(*View)
		want   string
	}{
		"at rest":           {func(*View) {}, stays},
		"move of its group": {func(v *View) { v.Records[1].Target = "h2" }, leaves},
		"move, a pod runs":  {func(v *View) { v.Records[0].Target = "h2"; pod(v) }, stays},
		"a pod elsewhere":   {func(v *View) { v.Memory["a"] = &Memory{Asker: "h2", Asked: v.Now} }, leaves},
		"drain":             {func(v *View) { v.Peers["h1"] = Peer{Alive: true, Cordoned: true} }, leaves},
		"stop":              {func(v *View) { v.Stopping = true }, leaves},
		"restore":           {func(v *View) { v.Records[1].Restore.Name = "kept"; v.Stopping = true }, ends},
		"deletion":          {func(v *View) { v.Records[0].Ending = true }, ends},
		"lost files":        {func(v *View) { delete(v.Local, "b") }, ends},
	} {
		state := State{History: []Epoch{{Number: 1, Primary: "h1"}}, Group: []string{"a", "b"}}
		files := Local{Entry: Entry{Head: Position{Epoch: 1, Snapshot: "s"}, Writable: true}, Files: true}
		v := &View{
			Self: "h1", Now: time.Hour, Memory: Memories{}, Local: map[string]Local{"a": files, "b": files},
			Records: []Record{{Name: "a", Made: true, State: state}, {Name: "b", Made: true, State: state}},
			Peers:   map[string]Peer{"h1": {Alive: true, Ready: true}, "h2": {Alive: true, Ready: true}},
			Pods:    []Pod{{Name: Mount, Volumes: []string{"a"}, Running: true}},
		}
		if p := newPlanner(v); len(p.parts(p.groupOf("a"))) != 1 {
			t.Fatal("a mount divides a group")
		}
		c.change(v)
		if err := Mountable(v, "a"); (err == nil) != (c.want == stays) || (err == ErrLeaving) != (c.want == leaves) {
			t.Errorf("%s: got %v, but the mount %s", name, err, c.want)
		}
	}
}

func TestACopyOfASnapshotCanBeRead(t *testing.T) {
	for head, readable := range map[string]bool{"s": true, "older": false, "": false} {
		for _, frozen := range []bool{true, false} {
			state := State{History: []Epoch{{Number: 1, Primary: "h1", From: Position{Snapshot: "s"}}}}
			v := &View{
				Self: "h2", Memory: Memories{}, Local: map[string]Local{"a": {Entry: Entry{Head: Position{Snapshot: head}}}},
				Records: []Record{{Name: "a", Made: true, State: state}}, Peers: map[string]Peer{"h1": {}, "h2": {Alive: true}},
			}
			v.Records[0].Frozen = frozen
			if err := Mountable(v, "a"); (err == nil) != (readable && frozen) {
				t.Errorf("with the head %q, frozen %t: %v", head, frozen, err)
			}
		}
	}
}
