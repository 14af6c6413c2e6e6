// nss_wrapper corrupts its memory if two threads look up names at the same time. This library is
// loaded before it, and lets one thread in at a time.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <netdb.h>
#include <pthread.h>

typedef int Lookup(const char *, const char *, const struct addrinfo *, struct addrinfo **);

int getaddrinfo(const char *host, const char *port, const struct addrinfo *hints, struct addrinfo **found) {
    static pthread_mutex_t turn = PTHREAD_RECURSIVE_MUTEX_INITIALIZER_NP;
    pthread_mutex_lock(&turn);
    int status = ((Lookup *)dlsym(RTLD_NEXT, "getaddrinfo"))(host, port, hints, found);
    pthread_mutex_unlock(&turn);
    return status;
}
