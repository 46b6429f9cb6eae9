// balance: a DNS zone for any set of servers, which names only those that live.
#include "apps/balance/dns_frontend.hpp"

int main(int argc, char** argv) {
  return understudy::main(argc, argv, balance::make_app());
}
