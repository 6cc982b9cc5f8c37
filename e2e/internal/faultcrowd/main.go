// Command faultcrowd runs the clients of the fault table, and prints their report as JSON. They are those of `comet chaos`, except that
// new users stay connected. A proxy that counts connections would otherwise never see them as load.
package main

import (
	"context"
	"encoding/json"
	"flag"
	"log"
	"os"
	"time"

	"github.com/halleycomet/halley/internal/crowd/chaos"
)

func main() {
	const leadTime = 3 * time.Second
	lasts := flag.Duration("lasts", 0, "How long to publish after the fault.")
	marker := flag.String("marker", "", "The text to log when the fault is due.")
	isQuiet := flag.Bool("quiet", false, "Publish only every 10 s, and let no new users arrive.")
	flag.Parse()

	cfg := chaos.DefaultConfig()
	cfg.URL = flag.Arg(0)
	cfg.Clients = 60
	cfg.Rate = 50
	cfg.ArrivalsStay = true
	cfg.Settle = 500 * time.Millisecond
	cfg.Grace = 12 * time.Second
	cfg.Duration = leadTime + *lasts
	cfg.Plan = []chaos.Planned{{At: leadTime, Act: chaos.Command("true # " + *marker)}}
	if *isQuiet {
		cfg.Rooms = 1
		cfg.Rate = 0.1
		cfg.Arrivals = 0
	}
	cfg.Log = func(line string) { log.Print(line) }
	report, err := chaos.Run(context.Background(), cfg)
	if err == nil {
		err = json.NewEncoder(os.Stdout).Encode(report)
	}
	if err != nil {
		log.Fatal(err)
	}
}
