package blobstore

import "testing"

func TestJoin(t *testing.T) {
	for store, want := range map[string]string{
		"/":                                   "/file",
		"/mnt/what?/":                         "/mnt/what?/file",
		"s3://bucket":                         "s3://bucket/file",
		"s3://bucket/site/?endpoint=http://a": "s3://bucket/site/file?endpoint=http://a",
	} {
		got := Join(store, "file")
		if _, name := Split(got); got != want || name != "file" {
			t.Errorf("Join(%q) = %q, want %q", store, got, want)
		}
	}
}
