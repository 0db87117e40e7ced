package fetch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/format/pktline"
	"github.com/go-git/go-git/v5/plumbing/protocol/packp"
	"github.com/go-git/go-git/v5/plumbing/transport"
	githttp "github.com/go-git/go-git/v5/plumbing/transport/http"

	"github.com/rundigitalplatform/rookery/api/delivery"
)

// httpSession speaks Git's smart HTTP protocol. go-git sends no login on to another host after a redirect.
type httpSession struct {
	git       transport.UploadPackSession
	client    *http.Client
	anonymous bool
}

func (g *repository) openHTTP(context.Context) (session, error) {
	client, err := g.dialer.httpClient(g.request.Secret[delivery.SecretCA])
	if err != nil {
		return nil, err
	}
	endpoint := *g.endpoint
	endpoint.User = ""
	user := cmp.Or(g.request.value(delivery.SecretUsername), g.endpoint.User)
	var login transport.AuthMethod
	if token := g.request.value(delivery.SecretToken); token != "" {
		login = &githttp.TokenAuth{Token: token}
	} else if password := g.request.value(delivery.SecretPassword); password != "" || user != "" {
		// Forges take any user with an access token, but not an empty one.
		login = &githttp.BasicAuth{Username: cmp.Or(user, "git"), Password: password}
	}
	s, err := githttp.NewClient(client).NewUploadPackSession(&endpoint, login)
	return httpSession{s, client, login == nil}, err
}

func (s httpSession) refs(ctx context.Context) (*packp.AdvRefs, error) {
	refs, err := s.git.AdvertisedReferencesContext(ctx)
	return refs, s.explain(err)
}

func (s httpSession) pack(ctx context.Context, request *packp.UploadPackRequest) (*packp.UploadPackResponse, error) {
	response, err := s.git.UploadPack(ctx, request)
	return response, s.explain(err)
}

func (s httpSession) close() { s.client.CloseIdleConnections() }

// ErrNoLogin is the error of a Git server that wants a login, for a request that has none.
var ErrNoLogin = errors.New("the server wants a login")

// explain words an error without the body of the answer: who may name a URL is not to read what is behind it.
func (s httpSession) explain(err error) error {
	if unexpected := (*plumbing.UnexpectedError)(nil); errors.As(err, &unexpected) {
		err = unexpected.Err
	}
	var (
		status  *githttp.Err
		request *url.Error
	)
	refused := errors.Is(err, transport.ErrAuthenticationRequired) || errors.Is(err, transport.ErrAuthorizationFailed)
	switch {
	case refused && s.anonymous:
		return fmt.Errorf("%w: give the Source a user name and an access token "+
			"(`rookery sync set --username --password-file`), or check the URL", ErrNoLogin)
	case refused:
		return errors.New("the server refuses the login: check that it is correct, has not expired, and may read the repository")
	case errors.Is(err, transport.ErrRepositoryNotFound):
		return errors.New("there is no such repository: check the URL, and that the login may read it")
	case errors.As(err, &status):
		return fmt.Errorf("the server answers %d %s: check the URL and the server",
			status.StatusCode(), http.StatusText(status.StatusCode()))
	case errors.As(err, &request):
		return request.Err
	}
	return explainProtocol(err)
}

// explainProtocol words an answer that is not Git's, without quoting it.
func explainProtocol(err error) error {
	var data *packp.ErrUnexpectedData
	if errors.As(err, &data) || errors.Is(err, pktline.ErrInvalidPktLen) || errors.Is(err, packp.ErrEmptyInput) {
		return errors.New("the answer is not that of a Git server: use the URL that `git clone` takes " +
			"(SHA-256 repositories and the dumb HTTP protocol are not supported)")
	}
	return err
}
