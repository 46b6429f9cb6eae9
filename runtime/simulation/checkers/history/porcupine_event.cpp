// Parses one line of a Porcupine history into an event. Supports the subset of EDN that such
// histories use: maps, keywords, integers, strings, nil and vectors.
#include "runtime/core/strings.hpp"
#include "runtime/simulation/checkers/history/event_format.hpp"

#include <map>
#include <string_view>

namespace understudy::checkers {

namespace {

failure edn_error(std::string text) {
  return {errc::invalid_input, std::move(text)};
}

/// A cursor over one line of EDN. Each read function advances the cursor past the parsed token and
/// returns false on a syntax error.
class edn_parser {
 public:
  explicit edn_parser(std::string_view text) : rest_(text) {}

  bool consume(char c) {
    skip_space();
    if (rest_.empty() || rest_.front() != c) return false;
    rest_.remove_prefix(1);
    return true;
  }
  bool at_end() {
    skip_space();
    return rest_.empty();
  }
  bool read_keyword(std::string& out) {
    if (!consume(':')) return false;
    out = std::string{read_word()};
    return !out.empty();
  }
  /// Reads a string, a keyword, an integer or nil. A keyword becomes a string with a leading colon.
  bool read_value(history_value& out) {
    skip_space();
    if (rest_.starts_with('"')) return read_string(out);
    if (rest_.starts_with(':')) {
      std::string name;
      if (!read_keyword(name)) return false;
      out = ":" + name;
      return true;
    }
    return parse_atom(read_word(), out);
  }

 private:
  void skip_space() {  // EDN treats commas as whitespace.
    rest_.remove_prefix(std::min(rest_.find_first_not_of(" \t\r,"), rest_.size()));
  }
  /// Reads up to the next space or delimiter.
  std::string_view read_word() {
    const auto end = std::min(rest_.find_first_of(" \t\r,}]\"[{:"), rest_.size());
    const auto found = rest_.substr(0, end);
    rest_.remove_prefix(end);
    return found;
  }
  static bool parse_atom(std::string_view word, history_value& out) {
    if (word == "nil") {
      out = history_value{};
      return true;
    }

    // Anything else must be an integer, with no characters left over.
    const auto number = parse_number<std::int64_t>(word);
    if (number) out = *number;
    return number.has_value();
  }
  /// Returns the character that a backslash followed by `escape` stands for.
  static char unescape(char escape) {
    switch (escape) {
      case 'n': return '\n';
      case 't': return '\t';
      case 'r': return '\r';
      default: return escape;
    }
  }
  /// Reads a string, whose opening quote is at the cursor.
  bool read_string(history_value& out) {
    std::string found;
    for (std::size_t i = 1; i < rest_.size(); ++i) {
      if (rest_[i] == '"') {
        rest_.remove_prefix(i + 1);
        out = std::move(found);
        return true;
      }
      if (rest_[i] != '\\') {
        found += rest_[i];
        continue;
      }
      ++i;
      if (i == rest_.size()) return false;
      found += unescape(rest_[i]);
    }
    return false;  // The closing quote is missing.
  }

  std::string_view rest_;
};

struct edn_field {
  std::vector<history_value> items;
  bool is_list = false;
};
using edn_map = std::map<std::string, edn_field>;

/// Reads a single value or a vector of values. Returns false on a syntax error.
bool read_field(edn_parser& line, edn_field& out) {
  // A valid event has at most two items. The limit bounds the memory for a malicious line.
  constexpr std::size_t items_max = 3;

  out.is_list = line.consume('[');
  while (true) {
    if (out.is_list && line.consume(']')) break;
    if (out.items.size() == items_max) return false;
    if (!line.read_value(out.items.emplace_back())) return false;
    if (!out.is_list) break;
  }
  return true;
}

/// Reads the map that makes up the whole line. Returns false on a syntax error.
bool read_map(edn_parser& line, edn_map& out) {
  if (!line.consume('{')) return false;
  while (!line.consume('}')) {
    std::string name;
    if (!line.read_keyword(name) || !read_field(line, out[name])) return false;
  }
  return line.at_end();
}

/// Returns the value of the field `name` if it is a single value of type T, or else null.
template <class T>
const T* find_scalar(const edn_map& map, const char* name) {
  const auto found = map.find(name);
  if (found == map.end() || found->second.is_list || found->second.items.size() != 1)
    return nullptr;
  return std::get_if<T>(&found->second.items[0]);
}

/// Returns the keyword stored in `field`, without the leading colon. Returns an empty string if the
/// field is missing or is not a keyword.
std::string keyword_name(const edn_map& map, const char* field) {
  const auto* text = find_scalar<std::string>(map, field);
  return text != nullptr && text->starts_with(':') ? text->substr(1) : "";
}

}  // namespace

result<history_event> parse_porcupine_event(const std::string& text) {
  edn_parser line{text};
  edn_map map;
  if (!read_map(line, map))
    return edn_error("is not an EDN map of keywords, integers, strings and nil");

  // The process, the type and the function are required.
  history_event e;
  const auto* process_id = find_scalar<std::int64_t>(map, "process");
  if (process_id == nullptr) return edn_error(":process: must be an integer");
  e.process = *process_id;
  const auto type = parse_event_type(keyword_name(map, "type"));
  if (!type) return edn_error(":type: must be :invoke, :ok, :fail or :info");
  e.type = *type;
  e.f = keyword_name(map, "f");
  if (e.f.empty()) return edn_error(":f: must be a keyword, the operation's name");

  // The key and the value are optional.
  if (const auto* key = find_scalar<std::string>(map, "key"))
    e.key = *key;
  else if (map.contains("key"))
    return edn_error(":key: must be a string");
  const auto value = map.find("value");
  if (value == map.end()) return e;
  e.value = value->second.items;
  e.is_pair = value->second.is_list;
  return e;
}

}  // namespace understudy::checkers
