#include "apps/kv/resp/resp_parser.hpp"

#include "apps/kv/commands/numbers.hpp"
#include "apps/kv/resp/inline_words.hpp"

#include <algorithm>
#include <optional>

namespace kv {

namespace {

/// Returns the length of a bulk string, or nullopt unless Redis accepts `digits` as one. Each
/// argument has a length, so this function avoids the generality of parse_integer().
std::optional<std::size_t> parse_bulk_length(std::string_view digits) {
  constexpr std::size_t redis_max = 512 << 20;
  const bool has_leading_zero = digits.size() > 1 && digits.front() == '0';
  if (digits.empty() || has_leading_zero) return std::nullopt;
  std::size_t length = 0;
  for (const char digit : digits) {
    if (digit < '0' || digit > '9' || length > redis_max / 10) return std::nullopt;
    length = 10 * length + static_cast<std::size_t>(digit - '0');
  }
  if (length > redis_max) return std::nullopt;
  return length;
}

}  // namespace

resp_parser::result resp_parser::next(std::span<char> input, bool unauthenticated) {
  unauthenticated_ = unauthenticated;
  consumed_ = 0;
  if (state_ == state::failed) return result::failed;
  for (;;) {
    bool skipped = false;
    auto status = result::incomplete;
    if (state_ != state::start) {
      status = parse_arguments(input);
    } else if (position_ < input.size()) {
      status = input[position_] == '*' ? parse_count(input, skipped) : parse_inline(input, skipped);
    }
    if (skipped) continue;
    if (status == result::incomplete && state_ == state::start) {
      // Consume the skipped empty commands. An incomplete line remains at the front of the input.
      consumed_ = position_;
      scanned_ -= std::min(scanned_, position_);
      position_ = 0;
    }
    return status;
  }
}

std::size_t resp_parser::expected_size() const {
  if (state_ != state::bulk) return position_;
  const auto known = position_ + bulk_bytes_ + 2;
  const auto average_size = (known - start_) / (arguments_.size() + 1);
  const auto remaining =
      static_cast<std::size_t>(remaining_arguments_ - 1) * (average_size + average_size / 16);
  return std::min(known + remaining, start_ + bytes_max_ + line_bytes_max);
}

// Starts a new command. Argument offsets are relative to the front of the input.
void resp_parser::begin_command() {
  arguments_.clear();
  scanned_ = position_;
}

resp_parser::result resp_parser::finish_command() {
  consumed_ = position_;
  position_ = scanned_ = 0;
  state_ = state::start;
  return result::command;
}

resp_parser::result resp_parser::fail(std::string text) {
  state_ = state::failed;
  error_ = "ERR Protocol error: " + std::move(text);
  return result::failed;
}

bool resp_parser::read_line(std::span<const char> input, std::string_view& line) {
  const auto stop =
      std::string_view{input.data(), input.size()}.find('\r', std::max(scanned_, position_));
  if (stop == std::string_view::npos) {
    scanned_ = input.size();
    return false;
  }
  if (stop + 2 > input.size()) {
    scanned_ = stop;
    return false;
  }
  line = {input.data() + position_, stop - position_};
  scanned_ = position_ = stop + 2;
  return true;
}

resp_parser::result resp_parser::parse_count(std::span<const char> input, bool& skipped) {
  std::string_view line;
  start_ = position_;
  if (!read_line(input, line)) {
    if (input.size() - position_ > line_bytes_max) return fail("too big mbulk count string");
    return result::incomplete;
  }
  const auto count = parse_integer(line.substr(1));
  if (!count || *count > arguments_max) return fail("invalid multibulk length");
  if (unauthenticated_ && *count > unauthenticated_arguments_max)
    return fail("unauthenticated multibulk length");
  skipped = *count <= 0;
  if (skipped) return result::incomplete;
  begin_command();
  remaining_arguments_ = *count;
  state_ = state::header;
  return parse_arguments(input);
}

resp_parser::result resp_parser::parse_arguments(std::span<const char> input) {
  while (remaining_arguments_ > 0) {
    if (state_ == state::header) {
      const auto status = parse_header(input);
      if (status != result::command) return status;
    }
    if (input.size() - position_ < bulk_bytes_ + 2) return result::incomplete;
    arguments_.push_back(
        {static_cast<std::uint32_t>(position_), static_cast<std::uint32_t>(bulk_bytes_)});
    scanned_ = position_ += bulk_bytes_ + 2;
    --remaining_arguments_;
    state_ = state::header;
  }
  return finish_command();
}

// Parses the header "$<length>" of a bulk string. Returns `result::command` on success.
resp_parser::result resp_parser::parse_header(std::span<const char> input) {
  const auto start = position_;
  std::string_view line;
  if (!read_line(input, line)) {
    if (input.size() - start > line_bytes_max) return fail("too big bulk count string");
    return result::incomplete;
  }
  if (line.empty() || line.front() != '$') {
    std::string text = "expected '$', got '";
    // Match the output of Redis: a zero byte ends the text, and CR and LF become spaces.
    const char first = input[start];
    if (first != '\0') text += std::string{first == '\r' || first == '\n' ? ' ' : first} + "'";
    return fail(std::move(text));
  }
  line.remove_prefix(1);
  const auto size = parse_bulk_length(line);
  if (!size) return fail("invalid bulk length");
  if (unauthenticated_ && *size > std::size_t{unauthenticated_bytes_max})
    return fail("unauthenticated bulk length");
  if (*size > limits::value_bytes)
    return fail("invalid bulk length: a string is limited to " +
                std::to_string(limits::value_bytes) + " bytes");
  bulk_bytes_ = *size;
  // `line_bytes_max` leaves room for the RESP headers.
  if (position_ - start_ + bulk_bytes_ > bytes_max_ + line_bytes_max)
    return fail("a command is limited to " + std::to_string(bytes_max_) + " bytes");
  state_ = state::bulk;
  return result::command;
}

resp_parser::result resp_parser::parse_inline(std::span<char> input, bool& skipped) {
  auto stop =
      std::string_view{input.data(), input.size()}.find('\n', std::max(scanned_, position_));
  if (stop == std::string_view::npos) {
    scanned_ = input.size();
    if (input.size() - position_ > line_bytes_max) return fail("too big inline request");
    return result::incomplete;
  }
  const auto start = position_;
  position_ = stop + 1;
  if (stop > start && input[stop - 1] == '\r') --stop;
  begin_command();
  const bool balanced =
      split_inline(input.subspan(start, stop - start), [&](std::span<const char> word) {
        arguments_.push_back({static_cast<std::uint32_t>(word.data() - input.data()),
                              static_cast<std::uint32_t>(word.size())});
      });
  if (!balanced) return fail("unbalanced quotes in request");
  skipped = arguments_.empty();
  return skipped ? result::incomplete : finish_command();
}

}  // namespace kv
