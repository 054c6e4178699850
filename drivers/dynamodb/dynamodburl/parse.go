package dynamodburl

import (
	"errors"
	"net/url"
	"regexp"
	"strings"

	"github.com/idem-go/idem/stores"
)

const urlFormat = "dynamodb://TABLE?region=REGION"

var regionPattern = regexp.MustCompile(`^[a-z][a-z0-9-]*$`)

// location identifies a table. An empty region stands for the SDK's default.
type location struct{ table, region string }

// parse returns the table that a URL names. Its errors never quote the URL, because any part could
// be a misplaced secret.
func parse(u stores.URL) (location, error) {
	rest, hasSlashes := strings.CutPrefix(u.Address, "dynamodb://")
	table, query, _ := strings.Cut(rest, "?")
	table = strings.TrimSuffix(table, "/")

	switch {
	case strings.Contains(table, "@"):
		return location{}, errors.New("store URL must not contain credentials; use " + urlFormat + " and set AWS_PROFILE, " +
			"or AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY")
	case !hasSlashes || table == "" || u.Name != "":
		return location{}, errors.New(`store URL must have the table name right after "://" and no #NAME suffix; use ` + urlFormat)
	case strings.ContainsAny(table, ":/") || strings.HasSuffix(table, ".amazonaws.com"):
		return location{}, errors.New("store URL must name a table, not a host or path; " +
			"use " + urlFormat + ", and set AWS_ENDPOINT_URL_DYNAMODB for a custom endpoint")
	}

	region, err := parseRegion(query)
	return location{table, region}, err
}

func parseRegion(query string) (string, error) {
	if query == "" {
		return "", nil
	}

	parameters, err := url.ParseQuery(query)
	if err != nil || len(parameters) != 1 || len(parameters["region"]) != 1 {
		return "", errors.New("store URL accepts only one parameter; " +
			"use " + urlFormat + ", and put other settings in variables such as AWS_PROFILE and AWS_ENDPOINT_URL_DYNAMODB")
	}
	region := parameters.Get("region")
	if !regionPattern.MatchString(region) {
		return "", errors.New("invalid region in store URL; use a code such as region=us-east-1")
	}
	return region, nil
}
