module github.com/idem-go/idem/drivers/mongo

go 1.25.0

require github.com/idem-go/idem v0.0.0-20261225091910-4ea00df0c22a

require go.mongodb.org/mongo-driver/v2 v2.5.0

replace github.com/idem-go/idem => ../..
