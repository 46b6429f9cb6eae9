// Tests the index of idempotency keys against a std::map.
#include "actors/replication/replica/requests/key_index.hpp"
#include "runtime/simulation/random_stream.hpp"

#include <gtest/gtest.h>

namespace understudy {
namespace {

TEST(KeyIndex, AgreesWithAMapWhileItGrowsAndEmpties) {
  sim::random_stream random{1};
  std::map<std::uint64_t, stored_key::owner_ptr> model;
  key_index index;
  for (const double insert_share : {0.9, 0.5, 0.0, 0.9}) {
    for (int i = 0; i < 20'000; ++i) {
      const auto key = UINT64_MAX - random.next() % 2000;
      const auto known = model.find(key);
      ASSERT_EQ(index.find(key), known == model.end() ? nullptr : known->second.get());
      const bool inserts = random.bernoulli(insert_share);
      if (inserts && known == model.end()) {
        model[key] = stored_key::create({key, 0, 0, 0, 0, 0}, std::to_string(key));
        index.insert(*model[key]);
      } else if (!inserts && known != model.end()) {
        index.erase(key);
        model.erase(known);
      }
    }

    ASSERT_EQ(index.size(), model.size());
    auto expected = model.lower_bound(UINT64_MAX - 1500);
    index.visit_from(UINT64_MAX - 1500, [&](const stored_key& each) {
      EXPECT_EQ(each.result(), std::to_string(expected->first));
      ++expected;
      return true;
    });
    EXPECT_EQ(expected, model.end());
  }
}

}  // namespace
}  // namespace understudy
