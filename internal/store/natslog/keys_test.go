package natslog

import (
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/store/pack"
)

func packWithKey(sequence uint64, age time.Duration, key string) Record {
	data := pack.Append(nil, pack.KeyOf(key), "a", "", "", nil)
	return Record{Sequence: sequence, Time: time.Now().Add(-age).UnixNano(), Subject: []byte(pack.Token), Message: data}
}

func TestKeyThatWasStoredAgainOutlastsItsFirstRecord(t *testing.T) {
	t.Parallel()
	var k Keys
	k.Add(packWithKey(1, time.Hour, "k"))
	k.Add(packWithKey(2, 0, "k"))
	if k.Expire(0); k.Find(pack.KeyOf("k")) != pack.PlaceOf(2, 0) {
		t.Error("the key is forgotten")
	}
}

func TestKeysCountForTheWindowOrTheRetention(t *testing.T) {
	t.Parallel()
	for maxAge, want := range map[time.Duration]int{0: 2, time.Hour: 2, time.Minute: 1, time.Second: 0} {
		var k Keys
		ages := []time.Duration{DuplicateWindow + time.Second, 90 * time.Second, 30 * time.Second}
		for i, age := range ages {
			k.Add(packWithKey(uint64(i+1), age, age.String()))
		}
		k.Expire(maxAge)
		for i, age := range ages {
			if isKnown := k.Find(pack.KeyOf(age.String())) == pack.PlaceOf(uint64(i+1), 0); isKnown != (i >= len(ages)-want) {
				t.Errorf("with a retention of %v, a key of %v is known: %t", maxAge, age, isKnown)
			}
		}
	}
}
