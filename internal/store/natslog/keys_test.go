package natslog

import (
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/store/pack"
)

func TestKeysCountForTheWindowOrTheRetention(t *testing.T) {
	t.Parallel()
	for maxAge, want := range map[time.Duration]int{0: 2, time.Hour: 2, time.Minute: 1, time.Second: 0} {
		var k Keys
		ages := []time.Duration{DuplicateWindow + time.Second, 90 * time.Second, 30 * time.Second}
		for i, age := range ages {
			k.AddPack(uint64(i+1), time.Now().Add(-age), pack.Append(nil, pack.KeyOf(age.String()), "a", "", "", nil))
		}
		k.Expire(maxAge)
		for i, age := range ages {
			if isKnown := k.Find(pack.KeyOf(age.String())) == pack.PlaceOf(uint64(i+1), 0); isKnown != (i >= len(ages)-want) {
				t.Errorf("with a retention of %v, a key of %v is known: %t", maxAge, age, isKnown)
			}
		}
	}
}
