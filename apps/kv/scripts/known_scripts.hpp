#pragma once
/// Native implementations of the Lua scripts that Redis client libraries use for locks and
/// rate limits.
///
/// Client libraries release and extend locks with a few scripts that compare a key's value before
/// deleting or renewing the key. kv has no Lua interpreter, so each of these scripts is a C++
/// function that runs as one command. A script is identified by the SHA-1 of its normalized text.
/// Normalizing converts the text to lower case, turns quotes into double quotes, and removes
/// comments and redundant whitespace. The formatting of a script therefore does not matter.

#include <cstddef>
#include <functional>
#include <map>
#include <string>
#include <string_view>

namespace kv {

struct command_context;

/// The arguments of one script invocation. key(i) corresponds to KEYS[i + 1] in Lua, and value(i)
/// corresponds to ARGV[i + 1].
struct script_call {
  command_context& context;
  unsigned key_count;
  std::string_view key(unsigned i) const;
  std::string_view value(unsigned i) const;
};

struct known_script {
  std::string_view digest;
  unsigned keys_max;
  unsigned values_min;  ///< The minimum number of arguments after the keys.
  void (*run)(const script_call&);
};

/// Returns the script with the given source text, or null if the script is not supported.
const known_script* find_script_by_text(std::string_view text);
/// Returns the supported Lua script whose normalized text has the SHA-1 `digest`, or null if there
/// is no such script.
const known_script* find_script_by_digest(std::string_view digest);

/// The Lua script cache of one node. As in Redis, the cache is keyed by the SHA-1 of each script
/// text that a client has sent. Each value is the script's C++ implementation. Once the cache holds
/// `texts_max` texts, clients must send any other script in full each time.
class script_cache {
 public:
  /// Caches `text` and returns the script. Returns null if the script is not supported.
  const known_script* add(std::string_view text);
  /// Returns the script whose exact text has the digest `sha1`, ignoring case. Returns null if the
  /// cache has no such text.
  const known_script* find(std::string_view sha1) const;
  void clear() { by_sha1_.clear(); }

 private:
  static constexpr std::size_t texts_max = 1024;
  std::map<std::string, const known_script*, std::less<>> by_sha1_;
};

}  // namespace kv
