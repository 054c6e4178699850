resource "aws_dynamodb_table" "idem" {
  name                        = "idem"
  billing_mode                = "PAY_PER_REQUEST"
  hash_key                    = "pk"
  range_key                   = "sk"
  deletion_protection_enabled = true

  dynamic "attribute" {
    for_each = { pk = "S", sk = "S", due_pk = "S", due_at = "N", unknown_pk = "S" }
    content {
      name = attribute.key
      type = attribute.value
    }
  }

  global_secondary_index {
    name               = "due"
    hash_key           = "due_pk"
    range_key          = "due_at"
    projection_type    = "INCLUDE"
    non_key_attributes = ["generation"]
  }

  global_secondary_index {
    name            = "unknown"
    hash_key        = "unknown_pk"
    projection_type = "KEYS_ONLY"
  }

  ttl {
    attribute_name = "ttl"
    enabled        = true
  }
}
