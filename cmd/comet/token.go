package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/halleycomet/halley/comet/access"
	"github.com/halleycomet/halley/internal/program/cli"
)

// maxTokenLifetime keeps the command from being used for permanent credentials, which cannot be revoked.
const maxTokenLifetime = 24 * time.Hour

// tokenFlags are the settings of the command token. Those that serve has too have the same names and variables.
type tokenFlags struct {
	keys      access.Config
	userClaim string
	lifetime  time.Duration
	claims    []string // NAME=VALUE
}

func tokenCommand() cli.Command {
	return cli.Command{
		Name:       "token",
		Args:       "USER",
		Brief:      "Print a short-lived token for a user, to try channel rules. It is signed with the comets' HMAC secret.",
		MinArgs:    1,
		MaxArgs:    1,
		ConfigFile: true,
		Declare: func(s *cli.Settings) cli.Action {
			f := &tokenFlags{userClaim: "sub", lifetime: 15 * time.Minute}
			s.String(&f.keys.SecretFile, "jwt-secret-file", "FILE", "File with the HMAC secret of the comets.")
			s.String(&f.keys.JWKSFile, "jwt-jwks-file", "FILE", "JSON Web Key Set, instead of --jwt-secret-file. The token is "+
				"signed with its first key of type oct.")
			s.Words(&f.keys.Algorithms, "jwt-algorithms", "NAME", access.Algorithms(), "Signature algorithms that the comets "+
				"accept. If empty, HS256 is used.")
			s.String(&f.keys.Issuer, "jwt-issuer", "NAME", "Issuer (iss) of the token.")
			s.List(&f.keys.Audience, "jwt-audience", "NAME", "Audiences (aud) of the token.")
			s.String(&f.userClaim, "user-claim", "NAME", "Claim that names the user.")
			s.Duration(&f.lifetime, "expires-in", "How long the token is valid, at most 24h.").NoEnv()
			s.Repeated(&f.claims, "claim", "NAME=VALUE", `Another claim, as in --claim team=red or --claim 'roles=["admin"]'. A value that is not JSON is a string. Can be repeated.`).NoEnv()
			return cli.Action{Check: f.check, Run: func(_ context.Context, call cli.Call) error {
				if call.Args[0] == "" {
					return cli.Usagef("the user's name is empty")
				}
				token, err := f.keys.SignToken(f.claimsFor(call.Args[0], time.Now()))
				if err != nil {
					return err
				}
				_, err = fmt.Fprintln(call.Stdout, token)
				return err
			}}
		},
	}
}

func (f *tokenFlags) check() error {
	f.userClaim = cmp.Or(f.userClaim, "sub") // a comet's file may leave it empty
	var errs []error
	if (f.keys.SecretFile == "") == (f.keys.JWKSFile == "") {
		errs = append(errs, errors.New("give either --jwt-secret-file or --jwt-jwks-file, as on the comets, or a --config that has one"))
	}
	if f.lifetime < time.Second || f.lifetime > maxTokenLifetime {
		errs = append(errs, fmt.Errorf("--expires-in: %v is not between 1s and 24h", f.lifetime))
	}
	for _, claim := range f.claims {
		switch name, _, hasValue := strings.Cut(claim, "="); {
		case name == "" || !hasValue:
			errs = append(errs, fmt.Errorf("--claim: %q is not like NAME=VALUE", claim))
		case name == "exp":
			errs = append(errs, errors.New("--claim: exp is set by --expires-in"))
		case name == f.userClaim:
			errs = append(errs, fmt.Errorf("--claim: %q is set by the argument USER", name))
		}
	}
	return errors.Join(errs...)
}

func (f *tokenFlags) claimsFor(user string, now time.Time) access.Claims {
	claims := access.Claims{"iat": now.Unix(), "exp": now.Add(f.lifetime).Unix()}
	if f.keys.Issuer != "" {
		claims["iss"] = f.keys.Issuer
	}
	// A comet's settings have none for tokens without an audience.
	if audiences := slices.DeleteFunc(slices.Clone(f.keys.Audience), func(name string) bool { return name == "none" }); len(audiences) > 0 {
		claims["aud"] = audiences
	}
	for _, claim := range f.claims {
		name, value, _ := strings.Cut(claim, "=")
		claims[name] = value
		if json.Valid([]byte(value)) {
			claims[name] = json.RawMessage(value)
		}
	}
	claims[f.userClaim] = user
	return claims
}
