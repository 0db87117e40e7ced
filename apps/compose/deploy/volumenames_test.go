package deploy

import (
	"strings"
	"testing"
)

func TestAnotherProjectsVolumeIsNotCreatedEmpty(t *testing.T) {
	t.Parallel()
	const file = "services: {db: {image: a, volumes: ['data:/d']}}\nvolumes: {data: {name: photos-of-both}}"
	first, second := newUser(t, "names-first"), newUser(t, "names-second")
	first.must(first.up(file, UpOptions{}))
	second.fails(second.up(file, UpOptions{}), "project names-first has the volume photos-of-both")
	second.wantNoWrites()
	second.must(second.up(strings.Replace(file, "photos-of-both", "photos-of-second", 1), UpOptions{}))
	first.must(first.up(file, UpOptions{}))
}
