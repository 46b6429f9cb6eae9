#pragma once
/// Inputs for redis_differential_test, which sends each input to both Redis and the kv service.

#include <string>
#include <string_view>
#include <vector>

namespace kv::test {

/// Returns commands that must run in order, because later commands depend on earlier commands.
const std::vector<std::vector<std::string>>& differential_cases();
/// Returns raw protocol input, mostly inline commands, including line endings.
const std::vector<std::string>& inline_cases();
/// Returns inputs that make the server close the connection, usually after an error reply.
const std::vector<std::string>& protocol_error_cases();

struct sent_line {
  std::size_t client;
  std::string line;  ///< One or more commands, without the final line ending.
};
/// Returns transaction scenarios. Each scenario starts with an empty database and new connections.
const std::vector<std::vector<sent_line>>& transaction_cases();
/// Returns the commands from which random transactions are generated.
const std::vector<std::string>& transaction_lines();

/// Returns the arguments from which random commands are generated.
const std::vector<std::string>& random_words();
/// Returns false for commands that the random test must skip, such as commands whose reply depends
/// on time, key order or randomness.
bool is_comparable_in_random_test(std::string_view command);

}  // namespace kv::test
