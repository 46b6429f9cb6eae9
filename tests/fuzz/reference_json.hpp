#pragma once
/// A JSON parser that follows the grammar of RFC 8259 literally, as the oracle of json_fuzz. The
/// parser shares no code with the product's parser, and uses nlohmann::json only to hold values.

#include <nlohmann/json.hpp>

#include <optional>
#include <string_view>

namespace understudy::fuzz {

struct reference_document {
  nlohmann::json root;  ///< All numbers are doubles.
  bool has_repeated_name = false;
  unsigned depth = 0;  ///< The deepest nesting of arrays and objects.
};

/// Returns nullopt if `text` is not JSON, has an unpaired surrogate or a number beyond the range of
/// a double, or is nested more than 200 levels deep.
std::optional<reference_document> parse_reference_json(std::string_view text);

}  // namespace understudy::fuzz
