module github.com/idem-go/idem/tools

go 1.26.0

require (
	connectrpc.com/connect v1.21.1
	github.com/aws/aws-sdk-go-v2 v1.48.0
	github.com/aws/aws-sdk-go-v2/service/dynamodb v1.74.1
	github.com/golangci/misspell v0.8.0
	github.com/idem-go/idem v0.0.0-20261231111357-86c3cea5a11c
	github.com/idem-go/idem/codec/zstd v0.0.0-20261231111357-86c3cea5a11c
	github.com/idem-go/idem/conformance/histories v0.0.0-20261231111357-86c3cea5a11c
	github.com/idem-go/idem/idemotel v0.0.0-20261231111357-86c3cea5a11c
	github.com/idem-go/idem/transports/idemconnect v0.0.0-20261231111357-86c3cea5a11c
	github.com/idem-go/idem/transports/idemgrpc v0.0.0-20261231111357-86c3cea5a11c
	github.com/idem-go/idem/transports/idemhttp/client v0.0.0-20261231111357-86c3cea5a11c
	github.com/idem-go/idem/transports/idemmcp v0.0.0-20261231111357-86c3cea5a11c
	github.com/idem-go/idem/transports/idemnats v0.0.0-20261231111357-86c3cea5a11c
	github.com/jackc/pgx/v5 v5.12.0
	github.com/jmoiron/sqlx v1.4.0
	github.com/modelcontextprotocol/go-sdk v1.9.1
	github.com/nats-io/nats.go v1.55.0
	github.com/redis/rueidis v1.0.79
	github.com/yuin/goldmark v1.8.7
	go.mongodb.org/mongo-driver/v2 v2.7.0
	golang.org/x/mod v0.44.0
	golang.org/x/tools v0.54.0
	google.golang.org/grpc v1.85.0
)

require (
	github.com/aws/aws-sdk-go-v2/credentials v1.20.9 // indirect
	github.com/aws/aws-sdk-go-v2/feature/ec2/imds v1.20.3 // indirect
	github.com/aws/aws-sdk-go-v2/internal/configsources v1.5.12 // indirect
	github.com/aws/aws-sdk-go-v2/internal/endpoints/v2 v2.8.12 // indirect
	github.com/aws/aws-sdk-go-v2/internal/v4a v1.5.6 // indirect
	github.com/aws/aws-sdk-go-v2/service/internal/accept-encoding v1.13.25 // indirect
	github.com/aws/aws-sdk-go-v2/service/internal/endpoint-discovery v1.13.12 // indirect
	github.com/aws/aws-sdk-go-v2/service/internal/presigned-url v1.14.6 // indirect
	github.com/aws/aws-sdk-go-v2/service/signin v1.10.4 // indirect
	github.com/aws/aws-sdk-go-v2/service/sso v1.38.4 // indirect
	github.com/aws/aws-sdk-go-v2/service/ssooidc v1.43.4 // indirect
	github.com/aws/aws-sdk-go-v2/service/sts v1.51.4 // indirect
	github.com/aws/smithy-go v1.28.9 // indirect
	github.com/bytedance/gopkg v0.1.3 // indirect
	github.com/bytedance/sonic v1.15.0 // indirect
	github.com/bytedance/sonic/loader v0.5.0 // indirect
	github.com/cloudwego/base64x v0.1.6 // indirect
	github.com/gabriel-vasile/mimetype v1.4.12 // indirect
	github.com/gin-contrib/sse v1.1.0 // indirect
	github.com/go-playground/locales v0.14.1 // indirect
	github.com/go-playground/universal-translator v0.18.1 // indirect
	github.com/go-playground/validator/v10 v10.30.1 // indirect
	github.com/goccy/go-json v0.10.5 // indirect
	github.com/goccy/go-yaml v1.19.2 // indirect
	github.com/jinzhu/inflection v1.0.0 // indirect
	github.com/jinzhu/now v1.1.5 // indirect
	github.com/json-iterator/go v1.1.12 // indirect
	github.com/klauspost/cpuid/v2 v2.3.0 // indirect
	github.com/leodido/go-urn v1.4.0 // indirect
	github.com/mattn/go-sqlite3 v1.14.28 // indirect
	github.com/modern-go/concurrent v0.0.0-20180306012644-bacd9c7ef1dd // indirect
	github.com/modern-go/reflect2 v1.0.2 // indirect
	github.com/pelletier/go-toml/v2 v2.2.4 // indirect
	github.com/puzpuzpuz/xsync/v3 v3.5.1 // indirect
	github.com/quic-go/qpack v0.6.0 // indirect
	github.com/quic-go/quic-go v0.59.0 // indirect
	github.com/tmthrgd/go-hex v0.0.0-20190904060850-447a3041c3bc // indirect
	github.com/twitchyliquid64/golang-asm v0.15.1 // indirect
	github.com/ugorji/go/codec v1.3.1 // indirect
	github.com/xdg-go/pbkdf2 v1.0.0 // indirect
	github.com/xdg-go/scram v1.2.0 // indirect
	github.com/xdg-go/stringprep v1.0.4 // indirect
	github.com/youmark/pkcs8 v0.0.0-20240726163527-a2c0da244d78 // indirect
	golang.org/x/arch v0.22.0 // indirect
)

require (
	github.com/anishathalye/porcupine v1.3.1 // indirect
	github.com/aws/aws-lambda-go v1.55.1
	github.com/aws/aws-sdk-go-v2/config v1.33.9
	github.com/cenkalti/backoff/v5 v5.0.3 // indirect
	github.com/cespare/xxhash/v2 v2.3.0 // indirect
	github.com/dustin/go-humanize v1.1.0 // indirect
	github.com/gin-gonic/gin v1.12.0
	github.com/go-logr/logr v1.4.4 // indirect
	github.com/go-logr/stdr v1.2.2 // indirect
	github.com/google/jsonschema-go v0.4.3 // indirect
	github.com/idem-go/idem/drivers/dynamodb v0.0.0-20261231111357-86c3cea5a11c
	github.com/idem-go/idem/drivers/mongo v0.0.0-20261231111357-86c3cea5a11c
	github.com/idem-go/idem/drivers/pgx v0.0.0-20261231111357-86c3cea5a11c
	github.com/idem-go/idem/transports/idemgin v0.0.0-20261231111357-86c3cea5a11c
	github.com/idem-go/idem/transports/idemlambda v0.0.0-20261231111357-86c3cea5a11c
	github.com/idem-go/idem/transports/internal/rpc v0.0.0-20261231111357-86c3cea5a11c // indirect
	github.com/jackc/pgpassfile v1.0.0 // indirect
	github.com/jackc/pgservicefile v0.0.0-20240606120523-5a60cdf6a761 // indirect
	github.com/jackc/puddle/v2 v2.2.3 // indirect
	github.com/klauspost/compress v1.20.4 // indirect
	github.com/mattn/go-isatty v0.0.24 // indirect
	github.com/nats-io/nkeys v0.4.17 // indirect
	github.com/nats-io/nuid v1.0.1 // indirect
	github.com/segmentio/asm v1.1.3 // indirect
	github.com/segmentio/encoding v0.5.4 // indirect
	github.com/uptrace/bun v1.3.0
	github.com/vmihailenco/msgpack/v5 v5.4.1 // indirect
	github.com/vmihailenco/tagparser/v2 v2.0.0 // indirect
	github.com/yosida95/uritemplate/v3 v3.0.2 // indirect
	go.opentelemetry.io/auto/sdk v1.2.2 // indirect
	go.opentelemetry.io/otel v1.48.0 // indirect
	go.opentelemetry.io/otel/log v1.48.0 // indirect
	go.opentelemetry.io/otel/metric v1.48.0 // indirect
	go.opentelemetry.io/otel/trace v1.48.0 // indirect
	golang.org/x/crypto v0.61.0 // indirect
	golang.org/x/net v0.65.0 // indirect
	golang.org/x/oauth2 v0.37.0 // indirect
	golang.org/x/sync v0.25.0 // indirect
	golang.org/x/sys v0.51.0 // indirect
	golang.org/x/text v0.45.0 // indirect
	golang.org/x/time v0.16.0 // indirect
	google.golang.org/genproto/googleapis/rpc v0.0.0-20260921155816-b14227669459 // indirect
	google.golang.org/protobuf v1.36.12 // indirect
	gorm.io/gorm v1.31.2
	pgregory.net/rapid v1.3.0 // indirect
)

replace (
	github.com/idem-go/idem => ../
	github.com/idem-go/idem/codec/protobuf => ../codec/protobuf
	github.com/idem-go/idem/codec/zstd => ../codec/zstd
	github.com/idem-go/idem/conformance/histories => ../conformance/histories
	github.com/idem-go/idem/drivers/redis/goredis => ../drivers/redis/goredis
	github.com/idem-go/idem/idemotel => ../idemotel
	github.com/idem-go/idem/transports/idemasynq => ../transports/idemasynq
	github.com/idem-go/idem/transports/idemconnect => ../transports/idemconnect
	github.com/idem-go/idem/transports/idemgrpc => ../transports/idemgrpc
	github.com/idem-go/idem/transports/idemhttp/client => ../transports/idemhttp/client
	github.com/idem-go/idem/transports/idemkafka => ../transports/idemkafka
	github.com/idem-go/idem/transports/idemmcp => ../transports/idemmcp
	github.com/idem-go/idem/transports/idemnats => ../transports/idemnats
	github.com/idem-go/idem/transports/idemrabbitmq => ../transports/idemrabbitmq
	github.com/idem-go/idem/transports/idemriver => ../transports/idemriver
	github.com/idem-go/idem/transports/idemstreams => ../transports/idemstreams
	github.com/idem-go/idem/transports/idemwatermill => ../transports/idemwatermill
	github.com/idem-go/idem/transports/internal/rpc => ../transports/internal/rpc
)

replace github.com/idem-go/idem/drivers/pgx => ../drivers/pgx

replace github.com/idem-go/idem/transports/idemgin => ../transports/idemgin

replace github.com/idem-go/idem/drivers/mongo => ../drivers/mongo

replace github.com/idem-go/idem/transports/idemfiber2 => ../transports/idemfiber2

replace github.com/idem-go/idem/drivers/dynamodb => ../drivers/dynamodb

replace github.com/idem-go/idem/transports/idemlambda => ../transports/idemlambda
