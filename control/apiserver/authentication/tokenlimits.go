package authentication

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"
	"strings"

	"k8s.io/apiserver/pkg/authentication/authenticator"
)

// The JWT parser that Kubernetes pins, go-jose v2, recurses once for each level of JSON before it verifies a signature
// (GO-2026-6812). So a token must pass [checkToken] before any authenticator sees it.
const (
	maxTokenBytes = 64 << 10 // enough for an ID token with a thousand groups
	maxTokenDepth = 16       // real claims have up to four levels
)

// withTokenLimits refuses the tokens that are too costly to parse.
func withTokenLimits(tokens authenticator.Token) authenticator.Token {
	return authenticator.TokenFunc(func(ctx context.Context, token string) (*authenticator.Response, bool, error) {
		switch err := checkToken(token); {
		case errors.Is(err, errNotJWT):
			return nil, false, nil
		case err != nil:
			return nil, false, err
		}
		return tokens.AuthenticateToken(ctx, token)
	})
}

var errNotJWT = errors.New("the token is not a JWT")

// checkToken returns an error unless token is a JWT in compact form and within the limits.
func checkToken(token string) error {
	if len(token) > maxTokenBytes {
		return fmt.Errorf("the token is larger than %d KiB: have its issuer include fewer claims", maxTokenBytes>>10)
	}
	parts := strings.SplitN(token, ".", 4)
	if len(parts) != 3 {
		return errNotJWT
	}
	for _, part := range parts[:2] { // the header and the claims
		text, err := base64.RawURLEncoding.DecodeString(part)
		if err != nil {
			return errNotJWT
		}
		if err := checkDepth(text); err != nil {
			return err
		}
	}
	return nil
}

func checkDepth(text []byte) error {
	decoder := jsontext.NewDecoder(bytes.NewBuffer(text), jsontext.AllowInvalidUTF8(true), jsontext.AllowDuplicateNames(true))
	for decoder.StackDepth() <= maxTokenDepth {
		if _, err := decoder.ReadToken(); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return errNotJWT
		}
	}
	return fmt.Errorf("the token has more than %d levels of JSON: have its issuer include simpler claims", maxTokenDepth)
}
