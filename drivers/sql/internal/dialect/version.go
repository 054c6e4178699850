package dialect

import (
	"cmp"
	"regexp"
	"strconv"
)

// Some MariaDB versions prefix their version with "5.5.5-" for the sake of old replicas.
var versionNumberPattern = regexp.MustCompile(`^(?:PostgreSQL |5\.5\.5-)?(\d+)(?:\.(\d+))?`)

// CheckVersion returns an error if the server is too old.
func (d *Dialect) CheckVersion(version string) error {
	if number := versionNumberPattern.FindStringSubmatch(version); number != nil {
		major, _ := strconv.Atoi(number[1])
		minor, _ := strconv.Atoi(number[2]) // 0 if there is none
		if major > d.MinVersion[0] || major == d.MinVersion[0] && minor >= d.MinVersion[1] {
			return nil
		}
	}
	return Unfit("unsupported %s version %q: idem requires %d.%d or later; %s", d.Title, version, d.MinVersion[0], d.MinVersion[1],
		cmp.Or(d.HowToUpgrade, "upgrade the server"))
}

// UseASupportedServer is the advice for a server that only imitates a supported database.
const UseASupportedServer = "keep idem's records in PostgreSQL, MySQL, or MariaDB"
