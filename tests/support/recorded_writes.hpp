#pragma once
/// A test client that records the outcome of each write for later verification. Acknowledged writes
/// must be present and rejected writes must be absent. Writes with an unknown outcome may be
/// either.

#include "tests/support/process_cluster.hpp"
#include "tests/support/redis_client.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <random>
#include <set>
#include <string>

namespace understudy::test {

class recorded_writes {
 public:
  using answer = redis_client::response;

  /// `bytes` is the length of the random part of each value.
  explicit recorded_writes(process_cluster& cluster, std::size_t bytes = 200)
      : cluster_(cluster), bytes_(bytes) {}

  const std::set<int>& acknowledged() const { return acknowledged_; }

  /// Sends one SET of a new key to `node`, and records and returns the reply.
  answer write(const std::string& node) {
    const int number = next_++;
    auto reply = client_for(node).run({"SET", key(number), value(number)});
    if (reply.text == "OK") acknowledged_.insert(number);
    if (reply.status == answer::kind::error && !reply.text.starts_with("UNKNOWN"))
      rejected_.insert(number);
    return reply;
  }
  void write(const std::string& node, int count) {
    for (int i = 0; i < count; ++i) (void)write(node);
  }
  /// Writes new keys until `more` additional writes are acknowledged. Returns false on timeout.
  bool write_until_acknowledged(const std::string& node, std::size_t more) {
    const auto wanted = acknowledged_.size() + more;
    return eventually([&] {
      while (write(node).text == "OK")
        if (acknowledged_.size() >= wanted) return true;
      return false;
    });
  }

  /// Reads through `node` and expects all acknowledged writes and none of the rejected writes.
  void expect_kept(const std::string& node) {
    answer first;
    EXPECT_TRUE(eventually([&] {
      first = client_for(node).run({"DBSIZE"});
      return first.status == answer::kind::ok;
    })) << first.text
        << cluster_.output(node);
    for (const auto number : acknowledged_)
      ASSERT_EQ(read(node, number), value(number)) << node << ", " << key(number);
    for (const auto number : rejected_)
      ASSERT_EQ(read(node, number), "") << node << ", " << key(number) << ", which was rejected";
  }

  std::string read(const std::string& node, int number) {
    return client_for(node).run({"GET", key(number)}).text;
  }
  /// Returns the value for key `number`. Values are distinct and pseudo-random, to resist
  /// compression.
  std::string value(int number) const {
    std::minstd_rand random{static_cast<unsigned>(number + 1)};
    std::string text(bytes_, '\0');
    std::ranges::generate(text, [&] { return static_cast<char>('!' + random() % 90); });
    return std::to_string(number) + "-" + text;
  }
  static std::string key(int number) { return "key-" + std::to_string(number); }

 private:
  redis_client& client_for(const std::string& node) {
    if (node != node_ || !client_.connected()) client_.connect(cluster_.redis_port(node), 10'000);
    node_ = node;
    return client_;
  }

  process_cluster& cluster_;
  std::size_t bytes_;
  std::string node_;
  redis_client client_;
  int next_ = 0;
  std::set<int> acknowledged_;
  std::set<int> rejected_;
};

}  // namespace understudy::test
