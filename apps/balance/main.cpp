// balance: a DNS load balancer that answers queries with the addresses of healthy backends only.
#include "apps/balance/dns_frontend.hpp"

int main(int argc, char** argv) {
  return understudy::main(argc, argv, balance::make_app());
}
