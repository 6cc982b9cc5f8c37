package main

import (
	"crypto/tls"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nkeys"

	"github.com/halleycomet/halley/internal/program/cli"
	"github.com/halleycomet/halley/internal/test/tlstest"
)

func valueOf[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// startGuardedNATS starts a NATS that demands TLS and a credentials file. It returns its URL, and the files that a client needs.
func startGuardedNATS(t *testing.T) (url, caFile, credentialsFile string) {
	operator, accountKey, userKey := valueOf(nkeys.CreateOperator()), valueOf(nkeys.CreateAccount()), valueOf(nkeys.CreateUser())
	account := jwt.NewAccountClaims(valueOf(accountKey.PublicKey()))
	account.Limits.DiskStorage = jwt.NoLimit
	system := jwt.NewAccountClaims(valueOf(valueOf(nkeys.CreateAccount()).PublicKey()))
	accounts := &server.MemAccResolver{}
	for _, a := range []*jwt.AccountClaims{account, system} {
		if err := accounts.Store(a.Subject, valueOf(a.Encode(operator))); err != nil {
			t.Fatal(err)
		}
	}
	ca := tlstest.New(t)
	pair := valueOf(tls.LoadX509KeyPair(ca.Pair(t, t.TempDir(), time.Now().Add(time.Hour))))
	s := valueOf(server.NewServer(&server.Options{
		Host: "127.0.0.1", Port: server.RANDOM_PORT, NoSigs: true, JetStream: true, StoreDir: t.TempDir(), JetStreamMaxStore: 1 << 40,
		TLSConfig: &tls.Config{Certificates: []tls.Certificate{pair}}, TLSTimeout: patience.Seconds(),
		TrustedKeys: []string{valueOf(operator.PublicKey())}, AccountResolver: accounts, SystemAccount: system.Subject,
	}))
	s.Start()
	t.Cleanup(func() { s.Shutdown(); s.WaitForShutdown() })
	if !s.ReadyForConnections(patience) {
		t.Fatal("NATS does not start")
	}
	user := valueOf(jwt.NewUserClaims(valueOf(userKey.PublicKey())).Encode(accountKey))
	credentials := valueOf(jwt.FormatUserConfig(user, valueOf(userKey.Seed())))
	return "tls://" + s.Addr().String(), ca.File, written(t, "user.creds", string(credentials))
}

func TestStoreCommandsLogInToOwnNATS(t *testing.T) {
	t.Parallel()
	url, caFile, credentialsFile := startGuardedNATS(t)
	ca, credentials := "--store-ca="+caFile, "--store-credentials="+credentialsFile
	mustPrint(t, "The log has 6 messages", "store-restore", ca, credentials, url, "../../internal/store/backup/testdata/format1.backup")
	file := filepath.Join(t.TempDir(), "backup")
	for only, want := range map[string]string{ca: "Authorization Violation", credentials: "certificate"} {
		if c := finish(t, "store-backup", only, url, file); c.wait() == cli.ExitDone || !strings.Contains(c.stderr.String(), want) {
			t.Errorf("with only %s: got the status %d and %q, want %q", only, c.wait(), c.stderr, want)
		}
	}
	mustPrint(t, "messages:   6", "store-backup", ca, credentials, url, file)
}
