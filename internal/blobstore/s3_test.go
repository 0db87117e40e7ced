package blobstore

import (
	"bufio"
	"bytes"
	"crypto/md5"
	"encoding/base64"
	"encoding/hex"
	"encoding/xml"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"
)

// bucket is a small S3 server with one bucket in memory.
type bucket struct {
	t       *testing.T
	name    string
	mu      sync.Mutex
	files   map[string][]byte
	uploads map[string]map[int][]byte // by ID and number of the part
}

func newBucket(t *testing.T, name string) (b *bucket, endpoint string) {
	t.Setenv("AWS_ACCESS_KEY_ID", "key")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "secret")
	b = &bucket{t: t, name: name, files: map[string][]byte{}, uploads: map[string]map[int][]byte{}}
	web := httptest.NewServer(b)
	t.Cleanup(web.Close)
	return b, web.URL
}

func (b *bucket) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	b.mu.Lock()
	defer b.mu.Unlock()
	name, key, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, "/"), "/")
	q := r.URL.Query()
	switch {
	case !strings.Contains(r.Header.Get("Authorization"), "Credential=key/"):
		refuse(w, http.StatusForbidden, "AccessDenied")
	case name != b.name:
		refuse(w, http.StatusNotFound, "NoSuchBucket")
	case q.Has("location"):
		answer(w, struct {
			XMLName xml.Name `xml:"LocationConstraint"`
		}{})
	case key == "":
		b.list(w, q.Get("prefix"))
	case r.Method == http.MethodPost && q.Has("uploads"):
		id := strconv.Itoa(len(b.uploads) + 1)
		b.uploads[id] = map[int][]byte{}
		answer(w, struct {
			XMLName     xml.Name `xml:"InitiateMultipartUploadResult"`
			Bucket, Key string
			UploadID    string `xml:"UploadId"`
		}{Bucket: name, Key: key, UploadID: id})
	case r.Method == http.MethodPut && q.Has("partNumber"):
		n, err := strconv.Atoi(q.Get("partNumber"))
		if err != nil {
			b.t.Error(err)
		}
		b.uploads[q.Get("uploadId")][n] = b.body(w, r)
	case r.Method == http.MethodPost && q.Has("uploadId"):
		whole := []byte{}
		parts := b.uploads[q.Get("uploadId")]
		for n := 1; n <= len(parts); n++ {
			whole = append(whole, parts[n]...)
		}
		b.files[key] = whole
		delete(b.uploads, q.Get("uploadId"))
		answer(w, struct {
			XMLName           xml.Name `xml:"CompleteMultipartUploadResult"`
			Bucket, Key, ETag string
		}{Bucket: name, Key: key, ETag: "x"})
	case r.Method == http.MethodDelete && q.Has("uploadId"):
		delete(b.uploads, q.Get("uploadId"))
		w.WriteHeader(http.StatusNoContent)
	case r.Method == http.MethodPut:
		b.files[key] = b.body(w, r)
	case r.Method == http.MethodDelete:
		delete(b.files, key)
		w.WriteHeader(http.StatusNoContent)
	case b.files[key] == nil:
		refuse(w, http.StatusNotFound, "NoSuchKey")
	default:
		w.Header().Set("ETag", `"x"`)
		http.ServeContent(w, r, "", time.Unix(1000, 0), bytes.NewReader(b.files[key]))
	}
}

func (b *bucket) list(w http.ResponseWriter, prefix string) {
	type entry struct {
		Key, LastModified string
		Size              int
	}
	var all struct {
		XMLName  xml.Name `xml:"ListBucketResult"`
		Contents []entry
	}
	for key, data := range b.files {
		if strings.HasPrefix(key, prefix) {
			all.Contents = append(all.Contents, entry{key, "2026-01-01T00:00:00Z", len(data)})
		}
	}
	slices.SortFunc(all.Contents, func(a, b entry) int { return strings.Compare(a.Key, b.Key) })
	answer(w, all)
}

// body reads what was sent, in signed chunks where there is no TLS.
func (b *bucket) body(w http.ResponseWriter, r *http.Request) []byte {
	out, err := readBody(bufio.NewReader(r.Body), strings.HasPrefix(r.Header.Get("X-Amz-Content-Sha256"), "STREAMING-"))
	if err != nil {
		b.t.Errorf("read what was sent: %v", err)
	}
	sum := md5.Sum(out)
	if got := r.Header.Get("Content-MD5"); got != base64.StdEncoding.EncodeToString(sum[:]) {
		b.t.Errorf("a bucket with Object Lock would refuse the checksum %q", got)
	}
	w.Header().Set("ETag", `"`+hex.EncodeToString(sum[:])+`"`)
	return out
}

func readBody(in *bufio.Reader, chunked bool) (out []byte, err error) {
	if !chunked {
		return io.ReadAll(in)
	}
	for {
		line, err := in.ReadString('\n')
		if err != nil {
			return nil, err
		}
		size, _, _ := strings.Cut(line, ";")
		n, err := strconv.ParseInt(size, 16, 64)
		if err != nil || n == 0 {
			return out, err
		}
		chunk := make([]byte, n+2)
		if _, err := io.ReadFull(in, chunk); err != nil {
			return nil, err
		}
		out = append(out, chunk[:n]...)
	}
}

func answer(w http.ResponseWriter, v any) {
	if err := xml.NewEncoder(w).Encode(v); err != nil {
		panic(err)
	}
}

func refuse(w http.ResponseWriter, status int, code string) {
	w.WriteHeader(status)
	fmt.Fprintf(w, "<Error><Code>%s</Code><Message>no</Message></Error>", code)
}

func TestS3Refusals(t *testing.T) {
	_, endpoint := newBucket(t, "site")
	for address, want := range map[string]string{
		"s3://":                       "is not s3://BUCKET/PREFIX",
		"s3://key:secret@site":        "is not s3://BUCKET/PREFIX",
		"s3://site?endpont=x":         `has "endpont"`,
		"s3://site?endpoint=host:900": "is not https://HOST:PORT",
		"ftp://site":                  "neither a directory nor",
		"":                            "name a directory",
	} {
		if _, err := Open(address); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", address, err, want)
		}
	}
	s, err := Open("s3://other?endpoint=" + endpoint)
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Put(t.Context(), "file", strings.NewReader("x"), 1); err == nil || !strings.Contains(err.Error(), "there is no bucket other: create it first") {
		t.Errorf("no such bucket: %v", err)
	}
	t.Setenv("AWS_ACCESS_KEY_ID", "wrong")
	if s, err = Open("s3://site?endpoint=" + endpoint); err != nil {
		t.Fatal(err)
	}
	if err := s.Put(t.Context(), "file", strings.NewReader("x"), 1); err == nil || !strings.Contains(err.Error(), "AWS_ACCESS_KEY_ID") {
		t.Errorf("a wrong key: %v", err)
	}
}

// The size of a claim is not that of its files.
func TestLittleOfALargeClaim(t *testing.T) {
	b, endpoint := newBucket(t, "site")
	s, err := Open("s3://site?endpoint=" + endpoint)
	if err != nil {
		t.Fatal(err)
	}
	data := bytes.Repeat([]byte("0123456789"), 2_000_000)
	if err := s.Put(t.Context(), "file", bytes.NewReader(data), 6<<40); err != nil || !bytes.Equal(b.files["file"], data) {
		t.Errorf("%d bytes were stored, %v", len(b.files["file"]), err)
	}
}

func TestPartSize(t *testing.T) {
	for _, tt := range []struct {
		atMost, fits, first int64
		even                bool // up to atMost
	}{
		{0, 500 << 30, 8 << 20, true},
		{20 << 30, 500 << 30, 8 << 20, true},
		{600 << 30, 600 << 30, 64 << 20, true},
		{6 << 40, 5 << 40, 64 << 20, false},
	} {
		sent, even := int64(0), true
		for range maxParts {
			size := partSize(tt.atMost, sent)
			even = even && (size == tt.first || sent > tt.atMost)
			sent += size
		}
		if first := partSize(tt.atMost, 0); first != tt.first || sent < tt.fits || even != tt.even {
			t.Errorf("%+v: the first part has %d bytes, all have %d, even: %v", tt, first, sent, even)
		}
	}
}

func TestPartsForR2(t *testing.T) {
	s, err := OpenS3("s3://site?endpoint=https://0a1b.eu.r2.cloudflarestorage.com")
	if err != nil || !s.evenParts {
		t.Fatalf("R2 is not known: %v", err)
	}
	for atMost, fits := range map[int64]int64{0: 600 << 30, 1: 70 << 30, 80000 << 20: 80000 << 20, 2 << 40: 2 << 40, 9 << 40: 2 << 40} {
		if size := evenPartSize(atMost); size*maxParts < fits || size > 256<<20 {
			t.Errorf("for %d bytes, parts have %d", atMost, size)
		}
	}
}
