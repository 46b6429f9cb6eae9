// Encodes a Cap'n Proto struct as JSON, in the format that json.hpp describes. json_encoder walks
// the struct by its compiled schema, and appends to one string. It has two modes:
// - An application's value must survive a round trip. So a text that is not UTF-8 becomes an array
//   of bytes, and NaN becomes a string.
// - A *document*, such as a node's status, is read by tools that expect one type for each field. So
//   invalid UTF-8 is replaced, and NaN becomes null.

#include "runtime/core/json/json.hpp"
#include "runtime/core/json/json_document.hpp"
#include "runtime/core/json/json_format.hpp"
#include "runtime/core/printable.hpp"
#include "runtime/core/records/compiled_schema.hpp"

#include <fmt/compile.h>
#include <fmt/format.h>
#include <kj/debug.h>
#include <kj/encoding.h>

#include <algorithm>
#include <array>
#include <cmath>
#include <iterator>
#include <utility>

namespace understudy {

namespace {

/// The bytes at which a character that needs an escape can begin. The control characters from
/// U+0080 on begin with 0xc2, and the separators of lines and paragraphs with 0xe2.
constexpr auto may_need_escape = [] {
  std::array<bool, 256> table{};
  for (std::size_t i = 0; i < ' '; ++i) table[i] = true;
  for (const unsigned char each : std::string_view{"\"\\\x7f\xc2\xe2"}) table[each] = true;
  return table;
}();

/// Unwinds the recursion of the encoder when the output exceeds its limit.
struct json_too_large {};

/// Appends the valid UTF-8 `text` as a JSON string. Also escapes the control characters that JSON
/// allows, so that a terminal can show the output.
void append_utf8(std::string_view text, std::string& out, std::size_t bytes_max = SIZE_MAX) {
  // The characters with a short escape, and the letter that follows the backslash for each.
  constexpr std::string_view escaped = "\"\\\b\f\n\r\t";
  constexpr std::string_view letters = "\"\\bfnrt";

  // Leave room for some escapes and for what follows, so that a long text is not copied again.
  constexpr std::size_t long_text_bytes = 4096;
  constexpr std::size_t spare_bytes = 256;
  if (text.size() >= long_text_bytes) out.reserve(out.size() + text.size() + spare_bytes);

  out += '"';
  for (;;) {
    // Copy a whole run of plain characters at once.
    std::size_t plain = 0;
    while (plain < text.size() && !may_need_escape[static_cast<unsigned char>(text[plain])])
      ++plain;
    out.append(text.data(), plain);
    if (out.size() > bytes_max) throw json_too_large{};
    text.remove_prefix(plain);
    if (text.empty()) break;

    const auto next = first_character(text);
    if (const auto found = escaped.find(text[0]); found != escaped.npos)
      out += {'\\', letters[found]};
    else if (next.is_control())
      fmt::format_to(std::back_inserter(out), "\\u{:04x}", std::uint32_t{next.code_point});
    else
      out += text.substr(0, next.size);
    text.remove_prefix(next.size);
  }
  out += '"';
}

/// Like append_utf8(), but replaces each byte that is not valid UTF-8 by U+FFFD.
void append_string(std::string_view text, std::string& out) {
  if (is_utf8(text)) return append_utf8(text, out);
  std::string valid;
  while (!text.empty()) {
    const auto size = first_character(text).size;
    valid += size == 0 ? "\xef\xbf\xbd" : text.substr(0, size);
    text.remove_prefix(std::max<std::size_t>(size, 1));
  }
  append_utf8(valid, out);
}

/// Writes one struct as JSON. Throws json_too_large once the output exceeds `bytes_max`.
class json_encoder {
 public:
  explicit json_encoder(std::size_t bytes_max, bool is_document = false)
      : bytes_max_(bytes_max), is_document_(is_document) {}

  std::string encode(capnp::DynamicStruct::Reader value) && {
    write_struct(*compile_schema(value.getSchema()), value.as<capnp::AnyStruct>(), 1);
    return std::move(out_);
  }

 private:
  using data_encoding = json_format::data_encoding;
  using storage = compiled_field::storage;

  void write_struct(const compiled_struct& layout, capnp::AnyStruct::Reader value,
                    std::size_t depth) {
    KJ_REQUIRE(depth < json_format::depth_max, "the value is nested too deeply for JSON");
    check_size();
    const auto start = out_.size();
    for (const auto& each : layout.plain_fields())
      if (is_shown(each, value)) write_field(each, value, depth);
    // The selected member of a union is always written, because its name is the information.
    if (const auto* member = layout.selected_member(value)) write_field(*member, value, depth);

    // Each field begins with a comma, and the first comma becomes the brace.
    if (out_.size() == start) out_ += ',';
    out_[start] = '{';
    out_ += '}';
  }

  /// A null pointer is shown if the schema gives a default, because a Reader returns the default.
  static bool is_shown(const compiled_field& field, capnp::AnyStruct::Reader parent) {
    return field.place != storage::pointer || field.has_default || !field.is_null(parent);
  }

  void write_field(const compiled_field& field, capnp::AnyStruct::Reader parent,
                   std::size_t depth) {
    out_ += field.json_prefix;
    if (field.place == storage::bits) return write_bits(field, field.value_bits(parent));
    if (field.place == storage::group) return write_struct(*field.target, parent, depth + 1);

    // The defaults of a null struct would never end if the struct is a member of its own union.
    if (field.kind == value_kind::STRUCT && !is_shown(field, parent))
      out_ += "null";
    else if (is_document_ && field.is_embedded)
      out_ += field.pointer(parent).getAs<capnp::Text>().cStr();
    else
      write_pointer(field, field.pointer(parent), depth);
  }

  void write_bits(const compiled_field& field, std::uint64_t bits) {
    check_size();
    switch (field.kind) {
      case value_kind::VOID: out_ += "null"; return;
      case value_kind::BOOL: out_ += bits != 0 ? "true" : "false"; return;
      case value_kind::INT8: return write_integer(int{static_cast<std::int8_t>(bits)});
      case value_kind::INT16: return write_integer(int{static_cast<std::int16_t>(bits)});
      case value_kind::INT32: return write_integer(static_cast<std::int32_t>(bits));
      case value_kind::INT64: return write_integer(static_cast<std::int64_t>(bits));
      case value_kind::FLOAT32:
      case value_kind::FLOAT64: return write_float(field.as_double(bits), field.kind);
      case value_kind::ENUM:
        // An enumerant of a newer schema has no name, and is written as its number.
        if (bits < field.enumerants.size()) return append_string(field.enumerants[bits], out_);
        return write_integer(bits);
      default: return write_integer(bits);
    }
  }

  void write_pointer(const compiled_field& field, capnp::AnyPointer::Reader value,
                     std::size_t depth) {
    check_size();
    switch (field.kind) {
      case value_kind::TEXT: return write_text(value.getAs<capnp::Text>());
      case value_kind::DATA: return write_bytes(value.getAs<capnp::Data>(), field.encoding);
      case value_kind::LIST: return write_list(*field.element, field.open_list(value), depth + 1);
      case value_kind::STRUCT:
        return write_struct(*field.target, value.getAs<capnp::AnyStruct>(), depth + 1);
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

  void write_float(double value, value_kind declared) {
    // JSON has no numbers for NaN and the infinities.
    if (std::isfinite(value) && declared == value_kind::FLOAT32)
      write_float32(static_cast<float>(value));
    else if (std::isfinite(value))
      write_shortest(value);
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
      write_shortest(value);
  }

  template <class Float>
  void write_shortest(Float value) {
    std::array<char, 32> digits;  // A double takes at most 24 characters.
    const auto* end = fmt::format_to(digits.data(), FMT_COMPILE("{}"), value);
    out_.append(digits.data(), static_cast<std::size_t>(end - digits.data()));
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
      append_utf8(text, out_, bytes_max_);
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

  void write_list(const compiled_field& element, capnp::AnyList::Reader list, std::size_t depth) {
    out_ += '[';
    for (unsigned i = 0; i < list.size(); ++i) {
      if (i > 0) out_ += ',';
      if (element.place == storage::bits)
        write_bits(element, element_bits(list, element.bits.width, i));
      else if (element.kind == value_kind::STRUCT)
        write_struct(*element.target, list.as<capnp::List<capnp::AnyStruct>>()[i], depth + 1);
      else
        write_pointer(element, list.as<capnp::List<capnp::AnyPointer>>()[i], depth);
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
