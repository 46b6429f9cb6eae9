#pragma once
/// The Lua scripts that kv knows. Pure.
///
/// Client libraries release and extend their locks by a handful of scripts, which compare a value
/// before they delete or renew it. kv runs no Lua: each of these scripts is a function here,
/// executed as one command. It is known by its digest: the SHA-1 of its bare text, without comments
/// and blanks, in lower case, with double quotes. So it does not matter how somebody has laid it
/// out.

#include <cstddef>
#include <functional>
#include <map>
#include <string>
#include <string_view>

namespace kv {

struct command_context;

/// What a script is given: the call's arguments from the first key on.
struct script_call {
  command_context& context;
  unsigned key_count;
  std::string_view key(unsigned i) const;
  std::string_view value(unsigned i) const;
};

struct known_script {
  std::string_view digest;
  unsigned keys_max;
  unsigned values_min;  ///< at least
  void (*run)(const script_call&);
};

/// null: kv does not know it.
const known_script* find_script_by_text(std::string_view text);
const known_script* find_script_by_digest(std::string_view digest);

/// By which SHA-1 the clients of a node call scripts: those of the texts that they have sent, as
/// with Redis. Bounded: beyond it a client has to send its text each time.
class script_cache {
 public:
  /// Notes a text; null: kv does not know that script.
  const known_script* add(std::string_view text);
  /// `sha1`: of a whole text, in any case. null: nobody has sent it.
  const known_script* find(std::string_view sha1) const;
  void clear() { by_sha1_.clear(); }

 private:
  static constexpr std::size_t texts_max = 1024;
  std::map<std::string, const known_script*, std::less<>> by_sha1_;
};

}  // namespace kv
