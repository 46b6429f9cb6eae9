#include "apps/lab/compare/real/baselines/resp.hpp"

#include <fmt/format.h>

#include <charconv>
#include <optional>
#include <utility>

namespace understudy::compare {

namespace {

using reply_kind = resp_reply::kind;

/// Removes one line and the line's CRLF from the front of `input`. Returns the line without the
/// CRLF, or nullopt if `input` has no complete line.
std::optional<std::string_view> parse_line(std::string_view& input) {
  const auto end = input.find("\r\n");
  if (end == input.npos) return std::nullopt;
  const auto line = input.substr(0, end);
  input.remove_prefix(end + 2);
  return line;
}

std::optional<resp_reply> parse_reply(std::string_view& input);

std::optional<resp_reply> parse_array(std::string_view& input, std::ptrdiff_t length) {
  resp_reply list{reply_kind::array};
  for (std::ptrdiff_t i = 0; i < length; ++i) {
    auto item = parse_reply(input);
    if (!item) return std::nullopt;
    list.items.push_back(std::move(*item));
  }
  return list;
}

std::optional<resp_reply> parse_bulk_string(std::string_view& input, std::size_t length) {
  if (input.size() < length + 2) return std::nullopt;
  resp_reply text{reply_kind::text, std::string{input.substr(0, length)}};
  input.remove_prefix(length + 2);
  return text;
}

std::optional<resp_reply> parse_reply(std::string_view& input) {
  const auto line = parse_line(input);
  if (!line || line->empty()) return std::nullopt;
  const auto rest = line->substr(1);
  switch (line->front()) {
    case '+': return resp_reply{reply_kind::text, std::string{rest}};
    case '-': return resp_reply{reply_kind::error, std::string{rest}};
    case ':': return resp_reply{reply_kind::integer, std::string{rest}};
    default: break;
  }
  std::ptrdiff_t length = 0;
  if (std::from_chars(rest.begin(), rest.end(), length).ec != std::errc{}) return std::nullopt;
  if (length < 0) return resp_reply{};
  if (line->front() == '*') return parse_array(input, length);
  if (line->front() == '$') return parse_bulk_string(input, static_cast<std::size_t>(length));
  return std::nullopt;
}

}  // namespace

std::string resp_command(const std::vector<std::string_view>& args) {
  auto text = fmt::format("*{}\r\n", args.size());
  for (const auto word : args) text += fmt::format("${}\r\n{}\r\n", word.size(), word);
  return text;
}

std::vector<resp_reply> parse_resp(std::string_view bytes) {
  std::vector<resp_reply> replies;
  while (auto next = parse_reply(bytes)) replies.push_back(std::move(*next));
  return replies;
}

}  // namespace understudy::compare
