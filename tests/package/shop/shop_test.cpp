#include <understudy/lab.hpp>

#include "shop_service.hpp"

#include <gtest/gtest.h>

using namespace std::chrono_literals;

TEST(Shop, LosesNoOrderWhenTheCellarFails) {
  const auto cellar =
      understudy::compare::load_experiment("cellar.toml", {.service = shop_service});
  ASSERT_TRUE(cellar) << cellar.error().text;
  const auto seen = understudy::compare::run(*cellar);
  EXPECT_EQ(seen["leader-follower quorum, active-active"].lost, 0u);
  EXPECT_LT(seen["leader-follower quorum, active-active"].longest_outage, 3s);
}
