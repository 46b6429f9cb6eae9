#include "runtime/core/json/json_document.hpp"

#include "runtime/core/json/json.hpp"
#include "runtime/core/strings.hpp"

#include <fmt/format.h>
#include <simdjson.h>

#include <algorithm>
#include <limits>

namespace understudy {

namespace {

/// The length after which excerpt() cuts a value.
constexpr std::size_t excerpt_bytes_max = 60;

/// simdjson creates static objects at its first use. Created before those of the program, they
/// outlive an embedded node, which still converts JSON while exit() stops it.
[[gnu::constructor(101)]] void initialize_simdjson() {
  [[maybe_unused]] const bool is_valid = simdjson::validate_utf8("", 0);
}

bool is_json_space(char c) {
  return c == ' ' || c == '\t' || c == '\r' || c == '\n';
}

/// Returns true if `text` follows the grammar of a number (RFC 8259, section 6).
bool is_json_number(std::string_view text) {
  const auto take = [&text](char first, char second) {
    const bool matches = !text.empty() && (text[0] == first || text[0] == second);
    if (matches) text.remove_prefix(1);
    return matches;
  };
  const auto take_digits = [&text] {
    const auto size = text.size();
    while (!text.empty() && text[0] >= '0' && text[0] <= '9') text.remove_prefix(1);
    return text.size() < size;
  };

  take('-', '-');
  if (!take('0', '0') && !take_digits()) return false;
  if (take('.', '.') && !take_digits()) return false;
  if (!take('e', 'E')) return text.empty();
  take('+', '-');
  return take_digits() && text.empty();
}

/// A number other than 0, as `digits` times ten to the power of `zeros`. 1.20e3 is 12 with 2 zeros.
struct decimal {
  std::string digits;  ///< Has the sign, and neither begins nor ends with a 0.
  std::int64_t zeros = 0;

  /// Returns nullopt if the valid JSON number `text` is 0.
  static std::optional<decimal> of(std::string_view text) {
    const auto mantissa = text.substr(0, text.find_first_of("eE"));
    if (mantissa.find_first_of("123456789") == mantissa.npos) return std::nullopt;

    // No text has enough digits to make up for an exponent beyond 32 bits.
    std::int64_t exponent = 0;
    if (mantissa.size() < text.size()) {
      const auto digits = text.substr(text.find_first_not_of("eE+", mantissa.size()));
      exponent = parse_number<int>(digits).value_or(digits[0] == '-' ? INT32_MIN : INT32_MAX);
    }

    // Move the decimal point behind the last digit that is not 0.
    std::string digits{mantissa};
    const auto point = std::min(digits.find('.'), digits.size());
    digits.erase(point, 1);
    digits.erase(digits.find_last_not_of('0') + 1);
    const auto zeros = static_cast<std::int64_t>(point) - std::ssize(digits) + exponent;
    const std::size_t sign = digits[0] == '-' ? 1 : 0;
    digits.erase(sign, digits.find_first_not_of('0', sign) - sign);
    return decimal{std::move(digits), zeros};
  }
};

/// Returns the value of the valid JSON number `text`, unless it has a fraction or is too large.
std::optional<std::int64_t> exact_integer_of(std::string_view text) {
  auto number = decimal::of(text);
  if (!number) return 0;
  if (number->zeros < 0 || number->zeros > std::numeric_limits<std::int64_t>::digits10)
    return std::nullopt;
  number->digits.append(static_cast<std::size_t>(number->zeros), '0');
  return parse_number<std::int64_t>(number->digits);
}

/// Returns the double that is nearest to the valid JSON number `text`, unless that is infinite.
std::optional<double> nearest_double(std::string_view text) {
  if (const auto number = parse_number<double>(text)) return number;
  // The number is too large, or so small that it rounds to 0.
  const auto number = decimal::of(text);
  if (number && std::ssize(number->digits) + number->zeros > 0) return std::nullopt;
  return text[0] == '-' ? -0.0 : 0.0;
}

}  // namespace

bool is_utf8(std::string_view text) {
  return simdjson::validate_utf8(text.data(), text.size());
}

/// Visits every value, because On-Demand validates only what is visited. A function that returns
/// false has set the error.
class json_document::builder {
 public:
  /// The text gets brackets, because On-Demand has a separate interface for a root that is neither
  /// an array nor an object.
  builder(std::string_view text, std::size_t depth_max)
      : input_(text.size() + 2), depth_max_(depth_max) {
    input_.data()[0] = '[';
    text.copy(input_.data() + 1, text.size());
    input_.data()[text.size() + 1] = ']';
    // Each value but the last is followed by a separator. Pages that stay unused cost nothing.
    values_.reserve(text.size() / 2 + 1);
    // The parser's own buffer would keep its index alive, which is four times as large as the text.
    strings_ = std::make_unique_for_overwrite<char[]>(input_.size() + simdjson::SIMDJSON_PADDING);
    strings_end_ = reinterpret_cast<std::uint8_t*>(strings_.get());
  }

  result<json_document> parse() {
    // By default, the parser allocates stacks for 1,024 levels. It counts some levels that we do
    // not, such as the document, the brackets and the innermost value.
    constexpr std::size_t further_levels = 4;
    auto error = parser_.allocate(input_.size(), depth_max_ + further_levels);

    // This first stage finds invalid UTF-8 and unfinished strings, but not their position.
    if (error == simdjson::SUCCESS) error = parser_.iterate(input_).get(document_);
    if (error != simdjson::SUCCESS)
      return failure{errc::invalid_input, std::string{"invalid JSON: "} + describe(error)};
    if (!add_root()) return failure{errc::invalid_input, std::move(error_)};
    json_document parsed;
    parsed.values_ = std::move(values_);
    parsed.strings_ = std::move(strings_);
    return parsed;
  }

 private:
  using parsed_value = simdjson::simdjson_result<simdjson::ondemand::value>;

  static const char* describe(simdjson::error_code error) {
    switch (error) {
      case simdjson::UTF8_ERROR: return "the text is not UTF-8";
      case simdjson::UNCLOSED_STRING: return "a string lacks its closing quote";
      case simdjson::UNESCAPED_CHARS:
        return "a string has a line break or another control character without an escape";
      case simdjson::STRING_ERROR: return "a string has an invalid escape";
      case simdjson::TAPE_ERROR:
      case simdjson::INCORRECT_TYPE:
      case simdjson::INCOMPLETE_ARRAY_OR_OBJECT:
        return "a value, a comma, a colon, a bracket or a double quote is missing or misplaced";
      default: return simdjson::error_message(error);
    }
  }

  bool add_root() {
    simdjson::ondemand::array brackets;
    if (!check(document_.get_array().get(brackets))) return false;
    for (auto each : brackets) {
      if (!values_.empty()) return check(simdjson::TAPE_ERROR);
      if (!add_value(each, /*depth=*/0)) return false;
    }
    const bool is_at_end = document_.current_location().error() == simdjson::OUT_OF_BOUNDS;
    return (is_at_end && !values_.empty()) || check(simdjson::TAPE_ERROR);
  }

  bool add_value(parsed_value& parsed, std::size_t depth) {
    if (!check(parsed.error())) return false;
    auto& next = parsed.value_unsafe();
    const auto token = next.raw_json_token();
    if (token.starts_with('"')) return add_string(next.get_raw_json_string());
    if (!token.starts_with('[') && !token.starts_with('{')) return add_word(token);

    if (depth == depth_max_) {
      error_ = fmt::format("arrays and objects are nested more than {} levels deep", depth_max_);
      return false;
    }
    const auto position = values_.size();
    const bool is_array = token.starts_with('[');
    values_.push_back({is_array ? kind::array : kind::object, 0, {}});
    const bool is_valid =
        is_array ? add_elements(next, position, depth + 1) : add_members(next, position, depth + 1);
    values_[position].end = values_.size();
    return is_valid;
  }

  bool add_elements(simdjson::ondemand::value& parent, std::size_t position, std::size_t depth) {
    simdjson::ondemand::array elements;
    if (!check(parent.get_array().get(elements))) return false;
    for (auto each : elements) {
      if (!add_value(each, depth)) return false;
      ++values_[position].size;
    }
    return true;
  }

  bool add_members(simdjson::ondemand::value& parent, std::size_t position, std::size_t depth) {
    simdjson::ondemand::object members;
    if (!check(parent.get_object().get(members))) return false;
    for (auto each : members) {
      if (!add_string(each.key())) return false;
      auto member = each.value();
      if (!add_value(member, depth)) return false;
      ++values_[position].size;
    }
    return true;
  }

  bool add_string(simdjson::simdjson_result<simdjson::ondemand::raw_json_string> raw) {
    std::string_view text;
    if (!check(raw.error()) || !check(parser_.unescape(raw.value_unsafe(), strings_end_).get(text)))
      return false;
    return add({kind::string, static_cast<std::uint32_t>(text.size()), {.text = text.data()}});
  }

  /// Adds null, true, false or a number.
  bool add_word(std::string_view word) {
    while (!word.empty() && is_json_space(word.back())) word.remove_suffix(1);
    if (is_json_number(word)) return add_number(word);
    if (word == "null") return add({kind::null, 0, {}});
    if (word == "true" || word == "false")
      return add({kind::boolean, 0, {.boolean = word == "true"}});
    return fail_at(word.data(), "expected a value; a string needs double quotes");
  }

  bool add_number(std::string_view text) {
    // An integer would lose the sign of -0.
    if (const auto integer = parse_number<std::int64_t>(text); integer && text != "-0")
      return add({kind::integer, 0, {.integer = *integer}});
    const auto number = nearest_double(text);
    if (!number) return fail_at(text.data(), "the number is too large");
    const auto offset =
        static_cast<std::uint32_t>(reinterpret_cast<char*>(strings_end_) - strings_.get());
    strings_end_ = std::copy(text.begin(), text.end(), strings_end_);
    *strings_end_++ = 0;
    return add({kind::number, offset, {.number = *number}});
  }

  bool add(const value& next) {
    values_.push_back(next);
    return true;
  }

  bool check(simdjson::error_code error) {
    if (error == simdjson::SUCCESS) return true;
    const char* place = nullptr;
    if (document_.current_location().get(place) != simdjson::SUCCESS)
      place = input_.data() + input_.size();
    return fail_at(place, describe(error));
  }

  bool fail_at(const char* place, std::string_view problem) {
    const auto text = std::string_view{input_}.substr(1, input_.size() - 2);
    const auto offset = std::max<std::ptrdiff_t>(place - text.data(), 0);
    const auto before = text.substr(0, static_cast<std::size_t>(offset));
    const auto line_start = before.rfind('\n') + 1;  // 0 in the first line.
    error_ = fmt::format("line {}, column {}: {}", std::ranges::count(before, '\n') + 1,
                         before.size() - line_start + 1, problem);
    return false;
  }

  simdjson::padded_string input_;
  std::size_t depth_max_;
  simdjson::ondemand::parser parser_;
  simdjson::ondemand::document document_;
  std::vector<value> values_;
  std::unique_ptr<char[]> strings_;
  std::uint8_t* strings_end_ = nullptr;
  std::string error_;
};

result<json_document> json_document::parse(std::string_view text, std::size_t depth_max) {
  // The usual cause is a file in UTF-16.
  if (const auto zero = text.find('\0'); zero != text.npos)
    return failure{errc::invalid_input,
                   fmt::format("byte {}: a zero byte must be written as \\u0000", zero + 1)};
  constexpr std::string_view byte_order_mark = "\xef\xbb\xbf";
  if (text.starts_with(byte_order_mark)) text.remove_prefix(byte_order_mark.size());
  if (std::ranges::all_of(text, is_json_space))
    return failure{errc::invalid_input, "empty input: expected a JSON object, {...}"};

  return builder{text, depth_max}.parse();
}

std::optional<std::int64_t> json_document::integer(std::size_t position) const {
  const auto& found = values_[position];
  if (found.type == kind::integer) return found.integer;
  // The double may be rounded, so decide by the text.
  if (found.type == kind::number) return exact_integer_of(number_text(found));
  return std::nullopt;
}

std::string json_document::excerpt(std::size_t position) const {
  std::string text;
  append_excerpt(position, text);
  if (text.size() <= excerpt_bytes_max) return text;

  // Do not split a UTF-8 character, whose further bytes have the form 10xxxxxx.
  auto end = excerpt_bytes_max;
  while ((text[end] & 0xc0) == 0x80) --end;
  return text.substr(0, end) + "...";
}

void json_document::append_excerpt(std::size_t position, std::string& out) const {
  const auto& found = values_[position];
  switch (found.type) {
    case kind::null: out += "null"; return;
    case kind::boolean: out += found.boolean ? "true" : "false"; return;
    case kind::integer: out += std::to_string(found.integer); return;
    case kind::number: out += number_text(found); return;
    case kind::string: out += to_json(string(position).substr(0, 2 * excerpt_bytes_max)); return;
    case kind::array:
    case kind::object: break;
  }

  // Stop early, because excerpt() cuts the text anyway.
  const bool is_object = found.type == kind::object;
  out += is_object ? '{' : '[';
  std::size_t written = 0;
  for (auto at = position + 1; at < found.end && out.size() <= excerpt_bytes_max; at = after(at)) {
    // In an object, names and values alternate.
    const bool follows_name = is_object && written % 2 == 1;
    if (written > 0) out += follows_name ? ':' : ',';
    append_excerpt(at, out);
    ++written;
  }
  out += is_object ? '}' : ']';
}

}  // namespace understudy
