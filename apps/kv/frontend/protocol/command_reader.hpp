#pragma once
/// Buffers the bytes of one client and splits them into commands, without copying the arguments.

#include "apps/kv/resp/resp_parser.hpp"

#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace kv {

class command_reader {
 public:
  /// Appends received bytes to the input buffer. Invalidates the argument views of all parsed
  /// commands.
  void append(std::span<const char> bytes) {
    input_.append(bytes.data(), bytes.size());
    may_have_command_ = true;
  }

  /// Parses the next command into arguments(). The views of earlier commands stay valid.
  /// `unauthenticated` selects the limits for a client that must still log in.
  resp_parser::result next(bool unauthenticated);

  /// Returns the arguments of the last command.
  std::span<const std::string_view> arguments() const { return arguments_; }
  /// Returns the number of bytes that the last next() consumed.
  std::size_t consumed_bytes() const { return parser_.consumed(); }
  /// Returns the error reply after next() has failed.
  decltype(auto) error() const { return parser_.error(); }

  /// Returns false if next() has found the input incomplete and no bytes have arrived since.
  bool may_have_command() const { return may_have_command_; }
  std::size_t unparsed_bytes() const { return input_.size() - parsed_; }
  /// Returns the memory that the reader holds, without large reserves that were never written.
  std::size_t allocated_bytes() const;

  /// Reserves buffer space for the whole of a large incomplete command, to avoid repeated
  /// reallocation. Reserves nothing until an eighth of the command's expected size has arrived, so
  /// a client cannot claim memory by only announcing a size. Invalidates the argument views of all
  /// parsed commands.
  void reserve_for_command();

  /// Discards the parsed input. Invalidates the argument views of all parsed commands.
  void release_parsed();

  /// Like release_parsed(), and also frees unused memory.
  void shrink();

 private:
  resp_parser parser_;
  std::string input_;
  std::size_t parsed_ = 0;  ///< The length of the parsed prefix of `input_`.
  std::vector<std::string_view> arguments_;
  bool may_have_command_ = false;
};

}  // namespace kv
