// Checks each rule of admit() against all combinations of its facts.
#include "actors/replication/replica/admission.hpp"

#include <gtest/gtest.h>

#include <functional>

namespace understudy::admission_test {
namespace {

using past = replica_past;
using verdict = replica_admission;

struct situation {
  past directory;
  assignment_facts group;
  peer_facts peers;

  bool is_open_replica() const { return group.is_replica && directory != past::damaged; }
  /// Returns true if neither this directory nor that of a known peer has the group's data.
  bool is_empty() const { return is_open_replica() && directory == past::none && !peers.have_data; }
  bool may_be_empty() const { return !group.has_existed || group.is_recovering; }
};

/// Expects that admit() returns `expected` in exactly the situations for which `holds` is true.
void expect_only_if(verdict expected, const std::function<bool(const situation&)>& holds) {
  for (const auto directory :
       {past::none, past::moved_in, past::incomplete, past::intact, past::damaged})
    for (unsigned bits = 0; bits < 1u << 7; ++bits) {
      const auto bit = [bits](unsigned index) { return ((bits >> index) & 1u) != 0; };
      const situation each{directory, {bit(0), bit(1), bit(2)}, {bit(3), bit(4), bit(5), bit(6)}};
      ASSERT_EQ(admit(each.directory, each.group, each.peers) == expected, holds(each))
          << "past " << static_cast<int>(directory) << ", facts " << bits;
    }
}

TEST(ReplicaAdmission, StartsEmptyOnlyInANewGroupOrInARecovery) {
  expect_only_if(verdict::start_empty, [](const situation& each) {
    return each.is_empty() && each.may_be_empty() && each.peers.have_answered &&
           each.peers.are_merged;
  });
}

TEST(ReplicaAdmission, ServesOnlyFromTheIntactDirectoryOfAReplica) {
  expect_only_if(verdict::serve, [](const situation& each) {
    return each.group.is_replica && each.directory == past::intact && !each.group.is_recovering;
  });
}

TEST(ReplicaAdmission, StartsToServeOnlyAfterTheEndOfARecovery) {
  expect_only_if(verdict::await_commit, [](const situation& each) {
    return each.group.is_replica && each.directory == past::intact && each.group.is_recovering;
  });
}

TEST(ReplicaAdmission, InitializesOnlyAfterMergingWithTheGroupsData) {
  expect_only_if(verdict::initialize, [](const situation& each) {
    if (!each.is_open_replica() || !each.peers.are_merged) return false;
    if (each.directory == past::none) return each.peers.have_data;
    if (each.directory == past::incomplete) return each.peers.have_data || each.peers.have_answered;
    return each.directory == past::moved_in;
  });
}

TEST(ReplicaAdmission, GivesUpDamagedFilesOnlyIfAPeerHasData) {
  expect_only_if(verdict::rebuild, [](const situation& each) {
    return each.directory == past::damaged && each.peers.have_data;
  });
}

TEST(ReplicaAdmission, AsksTheOperatorOnlyIfNoPeerCanHelp) {
  expect_only_if(verdict::await_operator, [](const situation& each) {
    if (each.peers.have_data || !each.peers.have_answered) return false;
    if (each.directory == past::damaged) return true;
    return each.is_empty() && !each.may_be_empty() && each.peers.are_reachable;
  });
}

TEST(ReplicaAdmission, WaitsForAPeerThatMayHaveTheOnlyCopy) {
  expect_only_if(verdict::await_peers, [](const situation& each) {
    if (each.peers.have_data) return false;
    if (each.peers.have_answered)
      return each.is_empty() && !each.may_be_empty() && !each.peers.are_reachable;
    const bool needs_source = each.directory == past::none || each.directory == past::incomplete;
    return each.directory == past::damaged || (each.group.is_replica && needs_source);
  });
}

}  // namespace
}  // namespace understudy::admission_test
