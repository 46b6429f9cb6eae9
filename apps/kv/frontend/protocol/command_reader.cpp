#include "apps/kv/frontend/protocol/command_reader.hpp"

#include <algorithm>

namespace kv {

namespace {

/// The capacity that an active connection keeps between commands.
constexpr std::size_t retained_input_bytes = 64u << 10;
/// The capacity that a connection keeps in the middle of a pipeline.
constexpr std::size_t retained_pipeline_bytes = 1u << 20;

}  // namespace

resp_parser::result command_reader::next(bool unauthenticated) {
  const std::span<char> input{input_.data() + parsed_, unparsed_bytes()};
  const auto result = parser_.next(input, unauthenticated);
  parsed_ += parser_.consumed();
  if (result == resp_parser::result::incomplete) may_have_command_ = false;
  if (result != resp_parser::result::command) return result;
  arguments_.clear();
  for (std::size_t i = 0; i < parser_.argument_count(); ++i)
    arguments_.push_back(parser_.argument(input, i));
  return result;
}

void command_reader::reserve_for_command() {
  const auto needed = parsed_ + parser_.expected_size();
  if (needed <= input_.capacity() || needed <= retained_input_bytes) return;
  if (input_.size() >= needed / 8) input_.reserve(needed);
}

void command_reader::release_parsed() {
  arguments_.clear();
  if (unparsed_bytes() > 0) {
    // Moving the rest only when it is shorter than the parsed prefix keeps long pipelines linear.
    if (parsed_ > unparsed_bytes()) {
      input_.erase(0, parsed_);
      parsed_ = 0;
      if (input_.capacity() > retained_pipeline_bytes) input_.shrink_to_fit();
    }
    return;
  }
  parsed_ = 0;
  input_.clear();
  if (input_.capacity() > retained_input_bytes) input_.shrink_to_fit();
}

std::size_t command_reader::allocated_bytes() const {
  return std::min(input_.capacity(), input_.size() + retained_pipeline_bytes) +
         parser_.allocated_bytes() + arguments_.capacity() * sizeof(std::string_view);
}

void command_reader::shrink() {
  release_parsed();
  parser_.shrink();
  if (input_.size() < retained_input_bytes) input_.shrink_to_fit();
  arguments_.shrink_to_fit();
}

}  // namespace kv
