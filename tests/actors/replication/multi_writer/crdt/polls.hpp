#pragma once
/// A poll, which is a map of counters, for the tests of merges. The functions also accept the
/// earlier versions of merges::Poll.

#include <understudy/service.hpp>

#include <map>
#include <string>

#include "tests/actors/replication/multi_writer/crdt/merges.capnp.h"

namespace merges {

struct tally_value {
  std::int64_t votes = 0;
  std::string label = {};

  friend bool operator==(const tally_value&, const tally_value&) = default;
};
using poll_value = std::map<std::string, tally_value>;

template <class PollReader>
poll_value read_poll(PollReader poll) {
  poll_value tallies;
  for (const auto each : poll.getTallies())
    tallies[{each.getName().begin(), each.getName().size()}] = {each.getVotes(), each.getLabel()};
  return tallies;
}

template <class PollBuilder>
void write_poll(const poll_value& tallies, PollBuilder poll) {
  auto list = poll.initTallies(static_cast<unsigned>(tallies.size()));
  for (unsigned i = 0; const auto& [name, value] : tallies) {
    auto tally = list[i++];
    tally.setName({name.c_str(), name.size()});
    tally.setVotes(value.votes);
    if (!value.label.empty()) tally.setLabel(value.label);
  }
}

/// Returns a text such as "coffee=2 tea=6(green) ".
inline std::string describe_poll(const poll_value& tallies) {
  std::string text;
  for (const auto& [name, value] : tallies)
    text += name + "=" + std::to_string(value.votes) +
            (value.label.empty() ? " " : "(" + value.label + ") ");
  return text;
}

inline void apply_vote(Vote::Reader vote, Poll::Builder poll) {
  auto tallies = read_poll(poll.asReader());
  tallies[vote.getName()].votes += vote.getAmount();
  if (vote.getLabel().size() > 0) tallies[vote.getName()].label = vote.getLabel();
  if (vote.getWithdraws()) tallies.erase(vote.getName());
  write_poll(tallies, poll);
}

}  // namespace merges
