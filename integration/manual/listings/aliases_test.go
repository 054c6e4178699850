package listings_test

import (
	"context"
	"encoding/json/v2"
	"path/filepath"
	"strings"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/idemconfig"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
	_ "github.com/idem-go/idem/stores/sqlite"
)

func TestConfigurationOfThreeAliasesUsesTheStoreThatItNames(t *testing.T) {
	const page = "../reference/stores.md"
	wantListings(t, page, "aliases_test.go", "idemconfig.WithStore(")
	_, file, _ := strings.Cut(readGuide(t, page), "```json\n")
	file, _, _ = strings.Cut(file, "```")
	var config idemconfig.Config
	testenv.Must(t, json.Unmarshal([]byte(file), &config, json.RejectUnknownMembers(true)))
	t.Setenv("DATABASE_URL", "sqlite:"+filepath.Join(t.TempDir(), "orders.db"))
	t.Setenv("REDIS_URL", "sqlite:"+filepath.Join(t.TempDir(), "emails.db"))

	ctx, store, sent := t.Context(), stores.Memory(t), 0
	sendEmail := func(context.Context) error {
		sent++
		return nil
	}
	for range 2 {
		registry, err := idemconfig.Open(ctx, config, idemconfig.WithStore("mine", store))
		testenv.Must(t, err)
		err = idem.Do(registry.Context(ctx), "order-7", sendEmail, idem.Alias("emails"))
		testenv.Must(t, err)
		testenv.Must(t, idem.Do(registry.Context(ctx), "order-7", sendEmail, idem.Alias("previews")))
		testenv.Must(t, registry.Close(ctx))
	}
	if sent != 2 {
		t.Errorf("the function ran %d times, want once for each of two aliases", sent)
	}
}
