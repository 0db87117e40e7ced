package apply

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestOnlyDefinitionsTakeTurns(t *testing.T) {
	for manifest, want := range map[string]time.Duration{
		"apiVersion: apiextensions.k8s.io/v1\nkind: CustomResourceDefinition": 3 * time.Second,
		"apiVersion: v1\nkind: ConfigMap":                                     time.Second,
	} {
		synctest.Test(t, func(t *testing.T) {
			objects, err := decode(strings.NewReader(manifest))
			if err != nil {
				t.Fatal(err)
			}
			began := time.Now()
			err = eachObject(slices.Repeat(objects, 3), func(int, *object) error { time.Sleep(time.Second); return nil })
			if took := time.Since(began); err != nil || took != want {
				t.Errorf("three of %q took %s, %v", manifest, took, err)
			}
		})
	}
}
