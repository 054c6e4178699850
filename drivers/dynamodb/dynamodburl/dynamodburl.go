// Package dynamodburl registers dynamodb://TABLE and dynamodb://TABLE?region=REGION URLs with
// package stores:
//
//	import _ "github.com/idem-go/idem/drivers/dynamodb/dynamodburl"
//
// The driver is a preview that was tested against an emulator and not yet against AWS.
//
// The credentials, the endpoint, and the default region come from the AWS SDK's usual sources, such
// as AWS_PROFILE, AWS_ENDPOINT_URL_DYNAMODB, and AWS_REGION. Opening a store reads one item to
// check that the table exists, and never creates the table.
//
// [stores.Options.Timeout] limits each attempt of a request, and [stores.Options.MaxConnections]
// limits only the idle connections.
package dynamodburl

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/credentials/processcreds"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"

	"github.com/idem-go/idem/driver"
	idemdynamodb "github.com/idem-go/idem/drivers/dynamodb"
	"github.com/idem-go/idem/stores"
)

const firstReadTimeout = time.Minute

//nolint:gochecknoinits // a program imports the package for this
func init() { stores.Register("dynamodb", open) }

func open(ctx context.Context, u stores.URL, o stores.Options) (stores.Store, error) {
	where, err := parse(u)
	if err != nil {
		return stores.Store{}, err
	}
	cfg, err := loadConfig(ctx, where.region)
	if err != nil {
		return stores.Store{}, err
	}

	httpClient := newHTTPClient(cfg, o)
	cfg.HTTPClient = httpClient
	disconnect := func() error {
		httpClient.CloseIdleConnections()
		return nil
	}

	store, err := idemdynamodb.New(dynamodb.NewFromConfig(cfg), where.table)
	if err != nil {
		return stores.Store{}, err
	}
	if _, err := cfg.Credentials.Retrieve(ctx); err != nil {
		return stores.Store{}, err
	}
	if err := checkTable(ctx, store); err != nil {
		return stores.Store{}, errors.Join(err, disconnect())
	}
	return stores.Store{Driver: store, Close: disconnect}, nil
}

func loadConfig(ctx context.Context, region string) (aws.Config, error) {
	cfg, err := config.LoadDefaultConfig(ctx, config.WithRegion(region))
	if err != nil {
		return aws.Config{}, fmt.Errorf("cannot load AWS configuration: %w", err)
	}
	if cfg.Region == "" {
		return aws.Config{}, errors.New("missing AWS region; set AWS_REGION, or use " + urlFormat)
	}
	cfg.Credentials = explainedCredentials{cfg.Credentials}
	return cfg, nil
}

// newHTTPClient returns a client with the SDK's transport settings, including AWS_CA_BUNDLE, whose
// connections can be closed.
func newHTTPClient(cfg aws.Config, o stores.Options) *http.Client {
	configured, ok := cfg.HTTPClient.(*awshttp.BuildableClient)
	if !ok {
		configured = awshttp.NewBuildableClient()
	}
	transport := configured.GetTransport()
	transport.MaxIdleConns = o.MaxConnections
	transport.MaxIdleConnsPerHost = o.MaxConnections

	return &http.Client{
		Transport: transport,
		Timeout:   o.Timeout,
		// Following a redirect would send the session token to another host.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}

// explainedCredentials adds advice to a provider's errors and keeps secrets out of them, including
// when it refreshes.
type explainedCredentials struct{ provider aws.CredentialsProvider }

func (c explainedCredentials) Retrieve(ctx context.Context) (aws.Credentials, error) {
	credentials, err := c.provider.Retrieve(ctx)
	return credentials, explainCredentialsError(err)
}

func explainCredentialsError(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.As(err, new(*processcreds.ProviderError)): // its message can quote the output, which contains the secret key
		return errors.New("the AWS profile's credential_process failed or printed invalid credentials; run it yourself to see why")
	default:
		return fmt.Errorf("no AWS credentials (set AWS_PROFILE, or AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY): %w", err)
	}
}

// checkTable reads an item instead of calling Verify, so that operators can still open a table
// whose settings became unfit.
func checkTable(ctx context.Context, store *idemdynamodb.Store) error {
	ctx, cancel := context.WithTimeout(ctx, firstReadTimeout)
	defer cancel()

	_, err := store.Inspect(ctx, driver.InspectParams{Key: driver.Key{Scope: "dynamodburl", ID: "open"}})
	if err == nil || errors.Is(err, driver.ErrUnfit) {
		return err
	}
	return fmt.Errorf("cannot read the store's table (check the region, endpoint, and permissions): %w", err)
}
