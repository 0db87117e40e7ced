// Package tpm seals data to this machine's TPM 2.0: no other machine can read it. It is not bound to what was booted, because
// an update of the firmware would then lock out a machine that nobody watches. Nothing is stored in the TPM. Package keyring
// keeps the keys of Secrets so.
package tpm

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/google/go-tpm/tpm2"
	"github.com/google/go-tpm/tpm2/transport"
	"github.com/google/go-tpm/tpm2/transport/linuxtpm"
	"github.com/google/go-tpm/tpm2/transport/linuxudstpm"
)

// Device is the path of a TPM: a device, or the socket of swtpm. Its methods block for as long as that takes, seconds on a slow chip.
type Device string

// Default is the first TPM of a machine, which the kernel shares among programs.
const Default Device = "/dev/tpmrm0"

// envelope is what is sealed. A TPM takes 128 bytes at most, so it has only the key of the data.
type envelope struct {
	Version int    `json:"version"`
	Public  []byte `json:"public"`  // TPMT_PUBLIC of the key
	Private []byte `json:"private"` // the key, encrypted by the TPM
	Data    []byte `json:"data"`    // AES-256-GCM
}

const version = 1

// Seal returns what only [Device.Unseal] of the same TPM opens, until that is cleared.
func (d Device) Seal(data []byte) ([]byte, error) {
	key := make([]byte, 32)
	rand.Read(key) // it never fails
	box, err := boxOf(key)
	if err != nil {
		return nil, err
	}
	e := envelope{Version: version, Data: box.Seal(nil, nil, data, nil)}
	err = d.withRoot(func(r root) error {
		made, err := tpm2.Create{
			ParentHandle: tpm2.AuthHandle{Handle: r.Handle, Name: r.Name, Auth: r.session(tpm2.AESEncryption(128, tpm2.EncryptIn))},
			InSensitive:  tpm2.TPM2BSensitiveCreate{Sensitive: &tpm2.TPMSSensitiveCreate{Data: tpm2.NewTPMUSensitiveCreate(&tpm2.TPM2BSensitiveData{Buffer: key})}},
			InPublic: tpm2.New2B(tpm2.TPMTPublic{
				Type: tpm2.TPMAlgKeyedHash, NameAlg: tpm2.TPMAlgSHA256,
				// NoDA: a TPM counts each power loss as a wrong password, and would lock the key after some.
				ObjectAttributes: tpm2.TPMAObject{FixedTPM: true, FixedParent: true, UserWithAuth: true, NoDA: true},
			}),
		}.Execute(r.tpm)
		if err == nil {
			e.Public, e.Private = made.OutPublic.Bytes(), made.OutPrivate.Buffer
		}
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("seal with the TPM %s: %w", d, err)
	}
	return json.Marshal(e)
}

// Unseal returns what was sealed. It fails if that has changed since.
func (d Device) Unseal(sealed []byte) (data []byte, err error) {
	var e envelope
	if json.Unmarshal(sealed, &e) != nil || e.Version != version {
		return nil, errors.New("it is damaged, or was written by a newer rookery")
	}
	err = d.withRoot(func(r root) (err error) {
		object, err := tpm2.Load{ParentHandle: r.NamedHandle, InPublic: tpm2.BytesAs2B[tpm2.TPMTPublic](e.Public), InPrivate: tpm2.TPM2BPrivate{Buffer: e.Private}}.Execute(r.tpm)
		if err != nil {
			return fmt.Errorf("it was sealed on another machine, or the TPM was cleared: %w", err)
		}
		defer flush(r.tpm, object.ObjectHandle, &err)
		key, err := tpm2.Unseal{ItemHandle: tpm2.AuthHandle{Handle: object.ObjectHandle, Name: object.Name, Auth: r.session(tpm2.AESEncryption(128, tpm2.EncryptOut))}}.Execute(r.tpm)
		if err != nil {
			return err
		}
		box, err := boxOf(key.OutData.Buffer)
		if err == nil {
			data, err = box.Open(nil, nil, e.Data, nil)
		}
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("unseal with the TPM %s: %w", d, err)
	}
	return data, nil
}

// root is the TPM's storage root key, which it derives anew each time.
type root struct {
	tpm2.NamedHandle
	public *tpm2.TPMTPublic
	tpm    transport.TPM
}

// session is for one command, whose secret is encrypted on the bus.
func (r root) session(encryption tpm2.AuthOption) tpm2.Session {
	return tpm2.HMAC(tpm2.TPMAlgSHA256, 16, encryption, tpm2.Salted(r.Handle, *r.public))
}

func (d Device) withRoot(use func(root) error) (err error) {
	open := linuxtpm.Open
	if info, err := os.Stat(string(d)); err == nil && info.Mode()&fs.ModeSocket != 0 {
		open = linuxudstpm.Open
	}
	t, err := open(string(d))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, t.Close()) }()
	made, err := tpm2.CreatePrimary{PrimaryHandle: tpm2.TPMRHOwner, InPublic: tpm2.New2B(tpm2.ECCSRKTemplate)}.Execute(t)
	if err != nil {
		return err
	}
	defer flush(t, made.ObjectHandle, &err)
	public, err := made.OutPublic.Contents()
	if err != nil {
		return err
	}
	return use(root{tpm2.NamedHandle{Handle: made.ObjectHandle, Name: made.Name}, public, t})
}

// flush frees one of the three places that a TPM has for objects.
func flush(t transport.TPM, h tpm2.TPMHandle, err *error) {
	_, flushed := tpm2.FlushContext{FlushHandle: h}.Execute(t)
	*err = errors.Join(*err, flushed)
}

func boxOf(key []byte) (cipher.AEAD, error) {
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, err
	}
	return cipher.NewGCMWithRandomNonce(block)
}
