// Fuzz target for the decoders of the Authorization header and of the users file. No input may log
// in without the secret, and every accepted file must survive being written and read again.
#include "runtime/core/users/user_table.hpp"

#include <cstdint>
#include <cstdlib>

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  using understudy::user_table;
  const std::string_view input{reinterpret_cast<const char*>(data), size};
  static const auto known = [] {
    user_table users;
    const auto hash = understudy::hash_secret(understudy::generate_secret());
    if (!users.add({"ann", understudy::user_role::read, {}, {hash}})) std::abort();
    return users;
  }();
  if (known.log_in_by_header(input)) std::abort();

  auto parsed = user_table::parse(input, "users.toml");
  if (!parsed) return 0;
  auto again = user_table::parse(parsed->to_toml(), "users.toml");
  if (!again || again->to_toml() != parsed->to_toml()) std::abort();
  return 0;
}
