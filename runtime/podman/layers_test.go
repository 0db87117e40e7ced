package podman

import (
	"fmt"
	"os"
	"path/filepath"
	"sync"

	"github.com/rundigitalplatform/rookery/runtime"
)

// Replicas that start together all ask for the same layer. One gets it, and the others get none of its logs either.
func testOneHeir(t pinTest) {
	s := t.run(runtime.SandboxSpec{})
	defer t.remove(s)
	var ids, layers, histories [5]string
	for i := range ids {
		id, err := t.r.CreateContainer(t.Context(), s.ID, runtime.ContainerSpec{Name: fmt.Sprint(s.Name, i), Image: guestImage})
		t.must(err)
		layer, c, err := t.r.layerOf(t.Context(), id)
		t.must(err)
		ids[i], layers[i], histories[i] = id, layer, historyDir(c)
	}
	t.must(os.WriteFile(filepath.Join(layers[0], "file"), nil, 0o600))

	var moved [len(ids)]bool
	var errs [len(ids)]error
	var asking sync.WaitGroup
	for i := 1; i < len(ids); i++ {
		asking.Go(func() { moved[i], errs[i] = t.r.MoveLayer(t.Context(), ids[0], ids[i]) })
	}
	asking.Wait()

	heirs := 0
	for i := range ids {
		t.must(errs[i])
		for _, dir := range []string{layers[i], histories[i]} {
			if has, err := hasEntries(dir); has != moved[i] || err != nil {
				t.Errorf("container %d: moved is %t, and %s has files: %t, %v", i, moved[i], dir, has, err)
			}
		}
		if moved[i] {
			heirs++
		}
	}
	if heirs != 1 {
		t.Errorf("%d containers got the layer", heirs)
	}
}
