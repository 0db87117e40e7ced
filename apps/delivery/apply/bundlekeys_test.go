package apply

import "testing"

func TestOnlyAnUpdateChangesTheBundleKeys(t *testing.T) {
	t.Parallel()
	s := newSite(t, "kube-system")
	const name = "name: " + bundleKeysName
	first, second := s.manifests(configMap(name, "old: key")), s.manifests(configMap(name, `old: "", next: key`))
	s.update(first)
	s.update(second)
	s.must(s.Revert(t.Context(), first))
	s.must(s.Apply(t.Context(), first)) // a drift correction after the undo
	s.equal(s.live(kindConfigMap, bundleKeysName, "data"), "map[next:key old:]")
}
