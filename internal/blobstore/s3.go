package blobstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/rundigitalplatform/rookery/internal/stall"
)

// S3 is a [Store] in a bucket.
type S3 struct {
	client         *minio.Client
	bucket, prefix string
	evenParts      bool // see [needsEvenParts]
}

var _ Store = &S3{}

const (
	endpointVariable, regionVariable = "AWS_ENDPOINT_URL", "AWS_REGION"
	amazon                           = "https://s3.amazonaws.com"
)

// stallTime is how long a server may be silent: joining the parts of a large file takes it minutes.
const stallTime = 10 * time.Minute

// OpenS3 returns the store at s3://BUCKET/PREFIX?endpoint=https://HOST:PORT&region=REGION. As with Amazon's own
// tools, AWS_ENDPOINT_URL and AWS_REGION stand in for what the address lacks, and the keys are in
// AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY or in ~/.aws/credentials. Nothing is asked yet.
func OpenS3(address string) (*S3, error) { return Keys{}.OpenS3(address) }

// Keys sign the requests to a bucket. The zero value stands for those of this process.
type Keys struct {
	ID     string `json:"id"`
	Secret string `json:"secret"`
}

func (k Keys) credentials() *credentials.Credentials {
	if k != (Keys{}) {
		return credentials.NewStaticV4(k.ID, k.Secret, "")
	}
	// Not from the machine's cloud: it is asked at an address that anybody may have on a LAN.
	return credentials.NewChainCredentials([]credentials.Provider{&credentials.EnvAWS{}, &credentials.FileAWSCredentials{}})
}

// OwnKeys are those that [OpenS3] uses; zero: it finds none.
func OwnKeys() (Keys, error) {
	found, err := Keys{}.credentials().GetWithContext(nil)
	return Keys{found.AccessKeyID, found.SecretAccessKey}, err
}

// Qualify writes into a bucket's address what [OpenS3] takes from the environment, so that it means the same to another
// process. Other addresses stay as they are.
func Qualify(address string) string {
	u, err := url.Parse(address)
	if err != nil || !strings.HasPrefix(address, scheme) {
		return address
	}
	for _, pair := range [][2]string{{"endpoint", endpointVariable}, {"region", regionVariable}} {
		if value := os.Getenv(pair[1]); value != "" && !u.Query().Has(pair[0]) {
			u.RawQuery = strings.TrimPrefix(u.RawQuery+"&"+pair[0]+"="+value, "&")
		}
	}
	return u.String()
}

// OpenS3 is [OpenS3] with these keys.
func (k Keys) OpenS3(address string) (*S3, error) {
	u, err := url.Parse(address)
	if err != nil {
		return nil, err
	}
	if u.Host == "" || u.User != nil {
		return nil, fmt.Errorf("%s is not s3://BUCKET/PREFIX", u.Redacted())
	}
	query := u.Query()
	for key := range query {
		if key != "endpoint" && key != "region" {
			return nil, fmt.Errorf("%s has %q: there is endpoint and region", address, key)
		}
	}
	at := cmp.Or(query.Get("endpoint"), os.Getenv(endpointVariable), amazon)
	endpoint, err := url.Parse(at)
	if err != nil || endpoint.Host == "" || endpoint.Scheme != "https" && endpoint.Scheme != "http" {
		return nil, fmt.Errorf("the endpoint %q is not https://HOST:PORT", at)
	}
	transport, err := minio.DefaultTransport(endpoint.Scheme == "https")
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", address, err)
	}
	client, err := minio.New(endpoint.Host, &minio.Options{
		Transport: stall.Transport{Next: transport, Patience: stallTime},
		Creds:     k.credentials(),
		Secure:    endpoint.Scheme == "https", Region: cmp.Or(query.Get("region"), os.Getenv(regionVariable)),
	})
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", address, err)
	}
	prefix := strings.Trim(u.Path, "/")
	if prefix != "" {
		prefix += "/"
	}
	return &S3{client: client, bucket: u.Host, prefix: prefix, evenParts: needsEvenParts(endpoint.Hostname())}, nil
}

// Get implements [Store].
func (s *S3) Get(ctx context.Context, name string) (io.ReadCloser, error) {
	if err := valid(name); err != nil {
		return nil, err
	}
	o, err := s.client.GetObject(ctx, s.bucket, s.prefix+name, minio.GetObjectOptions{})
	if err == nil {
		if _, err = o.Stat(); err != nil {
			_ = o.Close() // Stat has said what is wrong
		}
	}
	if err != nil {
		return nil, s.explain("read "+name, err)
	}
	return o, nil
}

// List implements [Store].
func (s *S3) List(ctx context.Context) (all []File, err error) {
	for o := range s.client.ListObjects(ctx, s.bucket, minio.ListObjectsOptions{Prefix: s.prefix}) {
		if o.Err != nil {
			return nil, s.explain("list", o.Err)
		}
		if name := strings.TrimPrefix(o.Key, s.prefix); valid(name) == nil {
			all = append(all, File{Name: name, Bytes: o.Size, At: o.LastModified})
		}
	}
	return all, nil
}

// Remove implements [Store].
func (s *S3) Remove(ctx context.Context, name string) error {
	if err := valid(name); err != nil {
		return err
	}
	return s.explain("delete "+name, s.client.RemoveObject(ctx, s.bucket, s.prefix+name, minio.RemoveObjectOptions{}))
}

// explain adds what to do to errors that a person can mend.
func (s *S3) explain(do string, err error) error {
	if err == nil {
		return nil
	}
	if errors.Is(err, http.ErrSchemeMismatch) {
		return fmt.Errorf("the server of bucket %s does not use TLS: begin its endpoint with http://", s.bucket)
	}
	if dial, is := errors.AsType[*net.OpError](err); is && dial.Op == "dial" {
		return fmt.Errorf("the server of bucket %s cannot be reached: check its endpoint and the network (%w)", s.bucket, dial)
	}
	var answer minio.ErrorResponse
	if !errors.As(err, &answer) {
		return fmt.Errorf("%s in bucket %s: %w", do, s.bucket, err)
	}
	switch answer.Code {
	case minio.NoSuchKey:
		return fmt.Errorf("%s in bucket %s: %w", do, s.bucket, fs.ErrNotExist)
	case minio.NoSuchBucket:
		return fmt.Errorf("%s: there is no bucket %s: create it first", do, s.bucket)
	case minio.AccessDenied, "InvalidAccessKeyId", "SignatureDoesNotMatch":
		return fmt.Errorf("%s in bucket %s: %w (%s): check the access key and the secret key "+
			"(AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY), and their rights",
			do, s.bucket, fs.ErrPermission, answer.Message)
	}
	return fmt.Errorf("%s in bucket %s: %w", do, s.bucket, err)
}
