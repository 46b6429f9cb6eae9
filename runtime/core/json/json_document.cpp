#include "runtime/core/json/json_document.hpp"

#include "runtime/core/json/json.hpp"
#include "runtime/core/strings.hpp"

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include <algorithm>
#include <vector>

namespace understudy {

namespace {

/// The length after which excerpt() cuts a value.
constexpr std::size_t excerpt_bytes_max = 60;

/// Returns the value of the valid JSON number `text`, unless it has a fraction or is too large.
std::optional<std::int64_t> exact_integer_of(std::string_view text) {
  // Zero is an integer with any exponent.
  const auto mantissa = text.substr(0, text.find_first_of("eE"));
  if (mantissa.find_first_of("123456789") == mantissa.npos) return 0;

  std::optional<int> exponent = 0;
  if (mantissa.size() < text.size())
    exponent = parse_number<int>(text.substr(text.find_first_not_of("eE+", mantissa.size())));
  if (!exponent) return std::nullopt;

  // Move the decimal point, which the parser spells as the locale does, behind the last digit that
  // is not 0. For example, 1.20e3 becomes 12 with two further zeros.
  std::string digits{mantissa};
  const auto point = std::min(digits.find_first_not_of("-0123456789"), digits.size());
  digits.erase(point, 1);
  digits.erase(digits.find_last_not_of('0') + 1);
  const auto zeros = static_cast<std::int64_t>(point) - std::ssize(digits) + *exponent;
  if (zeros < 0 || zeros > std::numeric_limits<std::int64_t>::digits10) return std::nullopt;
  digits.append(static_cast<std::size_t>(zeros), '0');
  return parse_number<std::int64_t>(digits);
}

}  // namespace

/// Receives the events of nlohmann's SAX parser. A handler returns false to stop the parser.
class json_document::builder {
 public:
  builder(json_document& document, std::size_t depth_max)
      : document_(document), depth_max_(depth_max) {}

  bool null() { return add({kind::null, 0, {}}); }
  bool boolean(bool truth) { return add({kind::boolean, 0, {.boolean = truth}}); }
  /// The parser calls this handler only for a number with a minus sign, so 0 stands for "-0".
  bool number_integer(std::int64_t number) {
    return number == 0 ? number_float(-0.0, "-0") : add({kind::integer, 0, {.integer = number}});
  }
  bool number_unsigned(std::uint64_t number) {
    if (number > INT64_MAX)
      return number_float(static_cast<double>(number), std::to_string(number));
    return add({kind::integer, 0, {.integer = static_cast<std::int64_t>(number)}});
  }
  /// Keeps the text, because `number` may be rounded.
  bool number_float(double number, const std::string& text) {
    return add({kind::number, static_cast<std::uint32_t>(store(text).offset), {.number = number}});
  }
  bool string(const std::string& text) { return add(store(text)); }
  bool binary(const nlohmann::json::binary_t&) { return false; }
  bool key(const std::string& name) {
    // A name does not count as a member, so it bypasses add().
    document_.values_.push_back(store(name));
    return true;
  }
  bool start_object(std::size_t) { return open(kind::object); }
  bool end_object() { return close(); }
  bool start_array(std::size_t) { return open(kind::array); }
  bool end_array() { return close(); }

  /// Omits the input that the library quotes, which may be long and may not be valid UTF-8.
  bool parse_error(std::size_t offset, const std::string&, const nlohmann::json::exception& e) {
    constexpr int number_overflow = 406;
    const std::string_view text = e.what();
    const auto description = text.substr(0, text.find("; last read: "));
    error_ = e.id == number_overflow ? fmt::format("byte {}: the number is too large", offset)
                                     : std::string{description.substr(description.find("line "))};
    return false;
  }

  const std::string& error() const { return error_; }

 private:
  bool add(const value& next) {
    // The value counts as an element or a member of the innermost open container.
    if (!open_.empty()) ++open_.back()->size;
    document_.values_.push_back(next);
    return true;
  }
  /// Appends `text` and its zero byte to the strings, and returns the value that refers to it.
  value store(const std::string& text) {
    const auto offset = document_.strings_.size();
    document_.strings_.append(text.c_str(), text.size() + 1);
    return {kind::string, static_cast<std::uint32_t>(text.size()), {.offset = offset}};
  }
  bool open(kind type) {
    if (open_.size() == depth_max_) {
      error_ = fmt::format("arrays and objects are nested more than {} levels deep", depth_max_);
      return false;
    }
    add({type, 0, {}});

    // The pointer stays valid, because a deque never moves its elements.
    open_.push_back(&document_.values_.back());
    return true;
  }
  bool close() {
    open_.back()->end = document_.values_.size();
    open_.pop_back();
    return true;
  }

  json_document& document_;
  std::size_t depth_max_;
  std::vector<value*> open_;  ///< The arrays and objects that have not ended, outermost first.
  std::string error_;
};

result<json_document> json_document::parse(std::string_view text, std::size_t depth_max) {
  if (text.find_first_not_of(" \t\r\n") == text.npos)
    return failure{errc::invalid_input, "empty input: expected a JSON object, {...}"};
  // The parser would take a zero byte for the end of the input, and ignore the rest.
  if (const auto zero = text.find('\0'); zero != text.npos)
    return failure{errc::invalid_input,
                   fmt::format("byte {}: a zero byte must be written as \\u0000", zero + 1)};

  json_document document;
  builder events{document, depth_max};
  if (nlohmann::json::sax_parse(text, &events)) return document;
  return failure{errc::invalid_input, events.error()};
}

std::size_t json_document::after(std::size_t position) const {
  const auto& found = values_[position];
  return found.type == kind::array || found.type == kind::object ? found.end : position + 1;
}

std::string_view json_document::string(std::size_t position) const {
  return {strings_.data() + values_[position].offset, values_[position].size};
}

std::optional<std::int64_t> json_document::integer(std::size_t position) const {
  const auto& found = values_[position];
  if (found.type == kind::integer) return found.integer;
  // The double may be rounded, so decide by the text, whose position is in `size`.
  if (found.type == kind::number) return exact_integer_of(strings_.c_str() + found.size);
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
    case kind::number: out += strings_.c_str() + found.size; return;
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
