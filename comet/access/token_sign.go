package access

import (
	"errors"
	"fmt"

	"github.com/golang-jwt/jwt/v5"
)

// SignToken returns a token with these claims, signed with the secret of [Config.SecretFile], or with the first
// symmetric key of [Config.JWKSFile]. It adds no claim, so the caller sets exp, iss and aud as needed.
func (c *Config) SignToken(claims Claims) (string, error) {
	files := c.keyFiles()
	if len(files) != 1 || isURL(files[0].path) {
		return "", errors.New("signing needs either jwt-secret-file, or jwt-jwks-file with a local file")
	}
	v, err := loadKeys(c, files[0])
	if err != nil {
		return "", fmt.Errorf("%s: %w", files[0].setting, err)
	}
	for _, k := range v.keys {
		secret, isSymmetric := k.material.([]byte)
		if !isSymmetric {
			continue
		}
		token := jwt.NewWithClaims(jwt.GetSigningMethod(k.algorithms[0]), jwt.MapClaims(claims))
		if k.id != "" {
			token.Header["kid"] = k.id
		}
		return token.SignedString(secret)
	}
	return "", fmt.Errorf("%s: the file has only public keys, which cannot sign; get a token from their issuer", files[0].setting)
}
