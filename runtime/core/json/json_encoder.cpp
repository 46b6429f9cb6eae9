// Encodes a Cap'n Proto struct as JSON, in the format that json.hpp describes. json_encoder walks
// the struct by its schema, and appends to one string. It has two modes:
// - An application's value must survive a round trip. So a text that is not UTF-8 becomes an array
//   of bytes, and NaN becomes a string.
// - A *document*, such as a node's status, is read by tools that expect one type for each field. So
//   invalid UTF-8 is replaced, and NaN becomes null.

#include "runtime/core/json/json.hpp"
#include "runtime/core/json/json_format.hpp"
#include "runtime/core/printable.hpp"

#include <fmt/format.h>
#include <kj/debug.h>
#include <kj/encoding.h>

#include <algorithm>
#include <cmath>
#include <iterator>
#include <utility>

namespace understudy {

namespace {

bool needs_no_escape(char c) {
  return c >= ' ' && c <= '~' && c != '"' && c != '\\';
}

/// Unwinds the recursion of the encoder when the output exceeds its limit.
struct json_too_large {};

/// Appends `text` as a JSON string. Also escapes the control characters that JSON allows, so that a
/// terminal can show the output.
void append_string(std::string_view text, std::string& out, std::size_t bytes_max = SIZE_MAX) {
  // The characters with a short escape, and the letter that follows the backslash for each.
  constexpr std::string_view escaped = "\"\\\b\f\n\r\t";
  constexpr std::string_view letters = "\"\\bfnrt";
  constexpr std::string_view replacement_character = "\xef\xbf\xbd";  // U+FFFD

  // Leave room for some escapes and for what follows, so that a long text is not copied again.
  constexpr std::size_t long_text_bytes = 4096;
  constexpr std::size_t spare_bytes = 256;
  if (text.size() >= long_text_bytes) out.reserve(out.size() + text.size() + spare_bytes);

  out += '"';
  for (;;) {
    // Copy a whole run of plain characters at once.
    const auto plain = std::ranges::find_if_not(text, needs_no_escape);
    out.append(text.begin(), plain);
    if (out.size() > bytes_max) throw json_too_large{};
    text = {plain, text.end()};
    if (text.empty()) break;

    // Handle one other character. An invalid byte has the size 0, and is replaced alone.
    const auto next = first_character(text);
    if (next.size == 0)
      out += replacement_character;
    else if (const auto found = escaped.find(text[0]); found != escaped.npos)
      out += {'\\', letters[found]};
    else if (next.is_control())
      fmt::format_to(std::back_inserter(out), "\\u{:04x}", std::uint32_t{next.code_point});
    else
      out += text.substr(0, next.size);
    text.remove_prefix(std::max<std::size_t>(next.size, 1));
  }
  out += '"';
}

/// Writes one struct as JSON. Throws json_too_large once the output exceeds `bytes_max`.
class json_encoder {
 public:
  explicit json_encoder(std::size_t bytes_max, bool is_document = false)
      : bytes_max_(bytes_max), is_document_(is_document) {}

  std::string encode(capnp::DynamicStruct::Reader value) && {
    write_struct(value, 1);
    return std::move(out_);
  }

 private:
  using data_encoding = json_format::data_encoding;
  using field = capnp::StructSchema::Field;

  void write_struct(capnp::DynamicStruct::Reader value, std::size_t depth) {
    KJ_REQUIRE(depth < json_format::depth_max, "the value is nested too deeply for JSON");
    out_ += '{';
    for (const auto each : value.getSchema().getNonUnionFields())
      if (is_shown(value, each)) write_field(value, each, depth);
    // The selected member of a union is always written, because its name is the information.
    KJ_IF_MAYBE (member, value.which()) write_field(value, *member, depth);
    out_ += '}';
  }

  /// A null pointer is shown if the schema gives a default, because a Reader returns the default.
  bool is_shown(capnp::DynamicStruct::Reader parent, const field& each) const {
    return parent.has(each) || each.getProto().getSlot().getHadExplicitDefault();
  }

  void write_field(capnp::DynamicStruct::Reader parent, const field& each, std::size_t depth) {
    if (out_.back() != '{') out_ += ',';
    append_string(json_format::name_of(each), out_);
    out_ += ':';

    // The defaults of a null struct would never end if the struct is a member of its own union.
    if (each.getType().isStruct() && !is_shown(parent, each))
      out_ += "null";
    else if (is_document_ && json_format::is_embedded(each))
      out_ += parent.get(each).as<capnp::Text>().cStr();
    else
      write_value(parent.get(each), each.getType(), json_format::encoding_of(each), depth);
  }

  void write_value(const capnp::DynamicValue::Reader& value, capnp::Type declared,
                   data_encoding encoding, std::size_t depth) {
    using type = capnp::DynamicValue;
    check_size();
    switch (value.getType()) {
      case type::VOID: out_ += "null"; return;
      case type::BOOL: out_ += value.as<bool>() ? "true" : "false"; return;
      case type::INT: write_integer(value.as<std::int64_t>()); return;
      case type::UINT: write_integer(value.as<std::uint64_t>()); return;
      case type::FLOAT: write_float(value.as<double>(), declared); return;
      case type::TEXT: write_text(value.as<capnp::Text>()); return;
      case type::DATA: write_bytes(value.as<capnp::Data>(), encoding); return;
      case type::ENUM: write_enum(value.as<capnp::DynamicEnum>()); return;
      case type::LIST: write_list(value.as<capnp::DynamicList>(), depth + 1); return;
      case type::STRUCT: write_struct(value.as<capnp::DynamicStruct>(), depth + 1); return;
      default: KJ_FAIL_REQUIRE("an AnyPointer or an interface has no JSON form");
    }
  }

  template <class Integer>
  void write_integer(Integer value) {
    // JavaScript would round a larger integer, so it becomes a string.
    const bool is_quoted = std::cmp_greater(value, json_format::number_max) ||
                           std::cmp_less(value, -json_format::number_max);
    const fmt::format_int digits{value};
    if (is_quoted) out_ += '"';
    out_.append(digits.data(), digits.size());
    if (is_quoted) out_ += '"';
  }

  void write_float(double value, capnp::Type declared) {
    // JSON has no numbers for NaN and the infinities.
    if (std::isfinite(value) && declared.isFloat32())
      write_float32(static_cast<float>(value));
    else if (std::isfinite(value))
      fmt::format_to(std::back_inserter(out_), "{}", value);
    else if (is_document_)
      out_ += "null";
    else if (std::isnan(value))
      append_string("NaN", out_);
    else
      append_string(value < 0 ? "-Infinity" : "Infinity", out_);
  }

  /// Writes the shortest digits that identify `value`, such as 0.1 for 0.100000001490116.
  void write_float32(float value) {
    // A parser reads the digits as a double, and rounds that again. This changes one float, for
    // which 7.038531e-26 is the shortest form.
    constexpr float rounded_twice = 7.038531e-26F;
    if (std::abs(value) == rounded_twice)
      fmt::format_to(std::back_inserter(out_), "{:.9g}", value);
    else
      fmt::format_to(std::back_inserter(out_), "{}", value);
  }

  void write_text(capnp::Text::Reader text) {
    // An application's text must survive unchanged, even if it is not valid UTF-8.
    if (is_document_)
      append_string({text.begin(), text.size()}, out_);
    else
      write_bytes(text.asBytes(), data_encoding::plain);
  }

  void write_bytes(kj::ArrayPtr<const kj::byte> bytes, data_encoding encoding) {
    const std::string_view text{bytes.asChars().begin(), bytes.size()};
    if (encoding == data_encoding::base64)
      append_string(kj::encodeBase64(bytes).cStr(), out_);
    else if (encoding == data_encoding::hex)
      append_string(kj::encodeHex(bytes).cStr(), out_);
    else if (is_utf8(text))
      append_string(text, out_, bytes_max_);
    else
      write_byte_array(bytes);
  }

  /// Writes bytes that no JSON string can hold. `bytes` must not be empty.
  void write_byte_array(kj::ArrayPtr<const kj::byte> bytes) {
    out_ += '[';
    for (const unsigned each : bytes) {
      check_size();
      write_integer(each);
      out_ += ',';
    }
    out_.back() = ']';  // Replaces the last comma.
  }

  /// An enumerant of a newer schema has no name, and is written as its number.
  void write_enum(capnp::DynamicEnum value) {
    KJ_IF_MAYBE (known, value.getEnumerant()) {
      append_string(json_format::name_of(*known), out_);
    } else {
      write_integer(unsigned{value.getRaw()});
    }
  }

  void write_list(capnp::DynamicList::Reader list, std::size_t depth) {
    out_ += '[';
    for (unsigned i = 0; i < list.size(); ++i) {
      if (i > 0) out_ += ',';
      write_value(list[i], list.getSchema().getElementType(), data_encoding::plain, depth);
    }
    out_ += ']';
  }

  void check_size() const {
    if (out_.size() > bytes_max_) throw json_too_large{};
  }

  std::size_t bytes_max_;
  bool is_document_;  ///< See to_json_document().
  std::string out_;
};

}  // namespace

std::string to_json(capnp::DynamicStruct::Reader value) {
  return json_encoder{SIZE_MAX}.encode(value);
}

std::optional<std::string> to_bounded_json(capnp::DynamicStruct::Reader value,
                                           std::size_t bytes_max) try {
  return json_encoder{bytes_max}.encode(value);
} catch (const json_too_large&) {
  return std::nullopt;
}

std::string to_json_document(capnp::DynamicStruct::Reader value) {
  return json_encoder{SIZE_MAX, /*is_document=*/true}.encode(value);
}

std::string to_json(std::string_view text) {
  std::string out;
  append_string(text, out);
  return out;
}

}  // namespace understudy
